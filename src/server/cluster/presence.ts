import type { Clock } from '../../base/clock.ts';
import type { LeaseHolders } from '../../service/access/lease-holders.ts';
import type { Admission } from '../../listeners/admission.ts';
import type { RpcService } from '../../protocols/rpc/rpc-service.ts';

/** What only the server knows that a client is connected to. */
export type PresenceQuestion =
  | {
      readonly ask: 'presence';
      /** Who waits for these keys, and who holds these leases. */
      readonly keys: readonly string[];
      readonly leases: readonly number[];
      readonly sessions: readonly number[];
    }
  /** The connections with higher numbers, in their order. */
  | { readonly ask: 'clients'; readonly after: number; readonly limit: number };

const isListOf = (type: 'string' | 'number', value: unknown): boolean =>
  Array.isArray(value) && value.every((each) => typeof each === type);

/** Whether it is one: whoever reaches a LogPort may send anything. */
export function isPresenceQuestion(request: object): request is PresenceQuestion {
  const { ask, keys, leases, sessions, after, limit } = request as Readonly<Record<string, unknown>>;
  if (ask === 'clients') return typeof after === 'number' && typeof limit === 'number';
  return (
    ask === 'presence' &&
    isListOf('string', keys) &&
    isListOf('number', leases) &&
    isListOf('number', sessions)
  );
}

/** Somebody at the other end of a connection. Times are how long ago it was, as clocks of machines differ. */
export interface Client {
  /** Empty: nobody knows his name. */
  readonly user: string;
  readonly address: string;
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

const has = (field: string, answer: unknown): boolean =>
  typeof answer === 'object' && answer !== null && Array.isArray(Object(answer)[field]);

export const isPresence = (answer: unknown): answer is Presence =>
  has('waiting', answer) && has('leases', answer);
export const isClients = (answer: unknown): answer is ConnectedClients => has('clients', answer);

export const NOBODY: Presence = { waiting: [], leases: [], sessions: [] };

interface PresenceParts {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly admission: Pick<Admission, 'clients'>;
  readonly leaseHolders: Pick<LeaseHolders, 'get'>;
  readonly rpc: Pick<RpcService, 'waitersFor'>;
}

/** Answers for the clients of this server. */
export function answerPresence(
  question: PresenceQuestion,
  { clock, admission, leaseHolders, rpc }: PresenceParts,
): Presence | ConnectedClients {
  const nowMs = clock.monotonicMs();
  const agoMs = (ms: number): number => Math.round(nowMs - ms);
  if (question.ask === 'clients') {
    const clients: ConnectedClients['clients'][number][] = [];
    for (const { number, sinceMs, client } of admission.clients()) {
      if (number <= question.after) continue;
      if (clients.length >= question.limit) break;
      const { user = '', protocol = '', peer } = client ?? {};
      clients.push({ number, protocol, user, address: peer?.address ?? '', agoMs: agoMs(sinceMs) });
    }
    return { clients };
  }
  const sessions = new Set(question.sessions);
  return {
    waiting: question.keys.flatMap((key) =>
      rpc.waitersFor(key).map(({ who, sinceMs }) => {
        return { key, user: who.user, address: who.peer.address, agoMs: agoMs(sinceMs) };
      }),
    ),
    leases: question.leases.flatMap((lease) => {
      const holder = leaseHolders.get(lease);
      return holder === undefined
        ? []
        : [{ lease, user: holder.user, address: holder.address, agoMs: agoMs(holder.heardMs) }];
    }),
    sessions:
      sessions.size === 0
        ? []
        : [...admission.clients()].flatMap(({ client, sinceMs }) => {
            const session = client?.session ?? 0;
            if (client === null || !sessions.has(session)) return [];
            return [{ session, user: client.user, address: client.peer.address, agoMs: agoMs(sinceMs) }];
          }),
  };
}
