import type { Clock } from '../../base/clock.ts';
import type { LeaseHolders } from '../service/access/lease-holders.ts';
import type { Admission, ConnectedClient } from '../listeners/admission.ts';
import type { Watches } from '../service/watch/watches.ts';

/** Asks a server which of its clients wait for these keys, and which hold these leases and sessions. */
export interface PresenceQuestion {
  readonly keys: readonly string[];
  readonly leases: readonly number[];
  readonly sessions: readonly number[];
}

/** A connected client. Times are relative (`agoMs`), because the clocks of different machines disagree. */
export interface Client {
  /** The user name, or empty if the client is not authenticated. */
  readonly user: string;
  readonly address: string;
  /** Empty if the client has no name. */
  readonly clientName: string;
  readonly agoMs: number;
}

export interface Presence {
  readonly waiting: readonly (Client & { readonly key: string })[];
  readonly leases: readonly (Client & { readonly lease: number })[];
  readonly sessions: readonly (Client & { readonly session: number })[];
}

export interface ConnectedClients {
  readonly clients: readonly (Client & { readonly number: number; readonly protocol: string })[];
}

export const NO_PRESENCE: Presence = { waiting: [], leases: [], sessions: [] };

export interface PresenceParts {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly admission: Pick<Admission, 'clients'>;
  readonly leaseHolders: Pick<LeaseHolders, 'get'>;
  readonly watches: Pick<Watches, 'waitersFor'>;
}

/** The connections of this server with a number above `after`, in order. */
export function clientsOf(
  { clock, admission }: PresenceParts,
  { after, limit }: { readonly after: number; readonly limit: number },
): ConnectedClients {
  const nowMs = clock.monotonicMs();
  const clients: ConnectedClients['clients'][number][] = [];
  for (const { number, sinceMs, client } of admission.clients()) {
    if (number <= after) continue;
    if (clients.length >= limit) break;
    const { user = '', clientName = '', protocol = '', peer } = client ?? {};
    clients.push({
      number,
      protocol,
      user,
      clientName,
      address: peer?.address ?? '',
      agoMs: Math.round(nowMs - sinceMs),
    });
  }
  return { clients };
}

export function presenceOf(
  { clock, admission, leaseHolders, watches }: PresenceParts,
  question: PresenceQuestion,
): Presence {
  const nowMs = clock.monotonicMs();
  const agoMs = (ms: number): number => Math.round(nowMs - ms);
  const clientOf = ({ user, clientName, peer }: ConnectedClient, sinceMs: number): Client => {
    return { user, clientName, address: peer.address, agoMs: agoMs(sinceMs) };
  };
  const sessions = new Set(question.sessions);
  return {
    waiting: question.keys.flatMap((key) =>
      watches.waitersFor(key).map(({ principal, sinceMs }) => ({ key, ...clientOf(principal, sinceMs) })),
    ),
    leases: question.leases.flatMap((lease) => {
      const holder = leaseHolders.get(lease);
      if (holder === undefined) return [];
      const { heardMs, ...client } = holder;
      return [{ lease, ...client, agoMs: agoMs(heardMs) }];
    }),
    sessions:
      sessions.size === 0
        ? []
        : [...admission.clients()].flatMap(({ client, sinceMs }) => {
            const session = client?.session ?? 0;
            if (client === null || !sessions.has(session)) return [];
            return [{ session, ...clientOf(client, sinceMs) }];
          }),
  };
}
