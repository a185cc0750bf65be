import type { Holder, HoldingPage, HoldingRow, KindOfHolding } from '../../api/http/holders.ts';
import type { MissingServer } from '../../api/http/usage.ts';
import type { Clock } from '../../base/clock.ts';
import { invalid } from '../../common/errors.ts';
import { SERVER } from '../../state/commands.ts';
import type { LeasedKey } from '../../state/machine/listings.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import type { Principal } from '../service/access/principal.ts';
import { escapeBytes, unescapeBytes } from '../listeners/escaped-bytes.ts';
import type { CounterTimes } from './counter-times.ts';
import { askAll } from '../peers/admin-client.ts';
import { findLocks, guessRedisLocks, scan } from './locks.ts';
import {
  NO_PRESENCE,
  type Client,
  type ConnectedClients,
  type Presence,
  type PresenceQuestion,
} from './presence.ts';

/** The maximum number of rows per page. */
const ROWS_MAX = 100;
/** The maximum number of keys listed per lease. */
const KEYS_MAX = 100;

export interface HoldersParts {
  readonly clock: Pick<Clock, 'wallMs' | 'nextTurn'>;
  readonly machine: KvStateMachine;
  readonly logTimeMs: () => number;
  readonly servers: () => readonly number[];
  readonly times: { readonly [What in 'versions' | 'leases' | 'sessions']: CounterTimes };
  /** Sends a LogPort request to any server, including this one. */
  readonly ask: (server: number, message: object) => Promise<unknown>;
}

/**
 * Lists locks, leases, sessions and clients with their holders. The replicated state records what is held,
 * but only the server that a client is connected to knows its address, so all servers are queried. Users
 * other than administrators see only their own items and the locks that they can read.
 */
export class Holders {
  readonly #parts: HoldersParts;

  constructor(parts: HoldersParts) {
    this.#parts = parts;
  }

  /** Returns one page. `after` is the `next` cursor of the previous page, or empty for the first page. */
  page(kind: KindOfHolding, after: string, reader: Principal): Promise<HoldingPage> {
    switch (kind) {
      case 'locks':
        return this.#locks(after, reader);
      case 'redis-locks':
        return this.#redisLocks(reader);
      case 'leases':
        return this.#leases(numberOf(after), reader);
      case 'sessions':
        return this.#sessions(numberOf(after), reader);
      case 'clients':
        return this.#clients(after, reader);
    }
  }

  async #locks(after: string, reader: Principal): Promise<HoldingPage> {
    const { machine, times, clock } = this.#parts;
    const [, lease = '0', name = ''] = /^(\d{1,15})\.(.*)$/s.exec(after) ?? [];
    const cursor = { lease: Number(lease), key: unescapeBytes(name) };
    const seen = await findLocks(machine, clock, cursor, ROWS_MAX, reader.enforcedPermissions);
    const { presence, silent } = await this.#presence({
      keys: seen.map(({ key }) => key),
      leases: seen.flatMap(({ lease, queue }) => [lease, ...queue]),
    });
    const rows = seen.map(({ key, lease, record, queue }): HoldingRow => {
      const waiting = presence.waiting.filter((one) => one.key === key);
      return {
        name: escapeBytes(key),
        ...this.#holderOf(lease, presence, reader),
        since: this.#since(times.versions, record.version),
        ttl: this.#left(machine.endsAtMs(record)),
        token: record.version,
        lease,
        waiting: [
          ...waiting.map((one) => this.#shown(one, reader)),
          ...queue.map((lease) => {
            return { ...this.#holderOf(lease, presence, reader), since: this.#since(times.leases, lease) };
          }),
        ],
      };
    });
    return { rows, next: nextOf(rows, ({ lease, name }) => `${lease}.${name}`), silent };
  }

  /** There is only one page, and no holder is known. */
  async #redisLocks(reader: Principal): Promise<HoldingPage> {
    const { machine, times, clock } = this.#parts;
    const seen = await guessRedisLocks(machine, clock, ROWS_MAX, reader.enforcedPermissions);
    const rows = seen.map(({ key, record }): HoldingRow => ({
      name: escapeBytes(key),
      holder: '',
      address: null,
      clientName: null,
      since: this.#since(times.versions, record.history?.created ?? record.version),
      ttl: this.#left(machine.endsAtMs(record)),
    }));
    return { rows, next: null, silent: [] };
  }

  async #leases(after: number, reader: Principal): Promise<HoldingPage> {
    const { machine, times, clock } = this.#parts;
    const seen = await scan(
      clock,
      ROWS_MAX,
      (last: { id: number; owner: number; expiresAtMs: number } | undefined, count) =>
        machine.listings.leases(last?.id ?? after, count),
      (lease) => (isOwn(lease.owner, reader) && machine.lease(lease.id) !== undefined ? lease : null),
    );
    const { presence, silent } = await this.#presence({ leases: seen.map(({ id }) => id) });
    const rows: HoldingRow[] = [];
    for (const { id, expiresAtMs } of seen) {
      const keys = await scan(
        clock,
        KEYS_MAX,
        (last: LeasedKey = { lease: id, key: '' }, count) =>
          machine.listings.leasedKeys(last, count).filter(({ lease }) => lease === id),
        ({ key }) => (reader.enforcedPermissions?.may('read', key) === false ? null : escapeBytes(key)),
      );
      rows.push({
        id,
        ...this.#holderOf(id, presence, reader),
        since: this.#since(times.leases, id),
        ttl: this.#left(expiresAtMs),
        keys,
      });
    }
    return { rows, next: nextOf(rows), silent };
  }

  async #sessions(after: number, reader: Principal): Promise<HoldingPage> {
    const { machine, times, clock } = this.#parts;
    const seen = await scan(
      clock,
      ROWS_MAX,
      (last: { id: number; owner: number; lastActivityMs: number } | undefined, count) =>
        machine.listings.sessions(last?.id ?? after, count),
      (session) => (isOwn(session.owner, reader) ? session : null),
    );
    const { presence, silent } = await this.#presence({ sessions: seen.map(({ id }) => id) });
    const rows = seen.map(({ id, owner, lastActivityMs }): HoldingRow => {
      const client = presence.sessions.find(({ session }) => session === id);
      return {
        id,
        holder: this.#nameOf(owner),
        ...detailsFor(reader, client),
        since: this.#since(times.sessions, id),
        ttl: this.#left(lastActivityMs + machine.sessionTtlMs),
      };
    });
    return { rows, next: nextOf(rows), silent };
  }

  /** Lists clients server by server, in order of connection number. */
  async #clients(after: string, reader: Principal): Promise<HoldingPage> {
    const [, from = '0', number = '0'] = /^(\d{1,5})\.(\d{1,15})$/.exec(after) ?? [];
    const servers = this.#parts
      .servers()
      .filter((id) => id >= Number(from))
      .toSorted((a, b) => a - b);
    const [server] = servers;
    if (server === undefined) return { rows: [], next: null, silent: [] };
    const question = {
      ask: 'clients',
      after: server === Number(from) ? Number(number) : 0,
      limit: ROWS_MAX,
    } as const;
    const ask = (): Promise<unknown> => this.#parts.ask(server, question);
    const { responses, silent } = await askAll<ConnectedClients>([server], ask, 'clients');
    const clients = responses[0]?.answer.clients ?? [];
    const rows = clients
      .filter(({ user }) => manages(reader) || (user !== '' && user === reader.user))
      .map((client): HoldingRow => {
        const { number: id, protocol } = client;
        return { id, server, protocol, ...this.#shown(client, reader) };
      });
    const last = clients.length < ROWS_MAX ? undefined : clients.at(-1);
    const [, next] = servers;
    if (last !== undefined) return { rows, next: `${server}.${last.number}`, silent };
    return { rows, next: next === undefined ? null : `${next}.0`, silent };
  }

  /** Asks all servers which of their clients use these keys, leases and sessions. */
  async #presence(
    of: Partial<PresenceQuestion>,
  ): Promise<{ readonly presence: Presence; readonly silent: readonly MissingServer[] }> {
    const { servers, ask } = this.#parts;
    const question = { ask: 'presence', keys: [], leases: [], sessions: [], ...of } as const;
    const isEmpty = question.keys.length + question.leases.length + question.sessions.length === 0;
    if (isEmpty) return { presence: NO_PRESENCE, silent: [] };
    const { responses, silent } = await askAll<Presence>(
      servers(),
      (server) => ask(server, question),
      'leases',
    );
    const all = responses.map(({ answer }) => answer);
    const presence = {
      waiting: all.flatMap(({ waiting }) => waiting).toSorted((a, b) => b.agoMs - a.agoMs),
      leases: all.flatMap(({ leases }) => leases).toSorted((a, b) => a.agoMs - b.agoMs),
      sessions: all.flatMap(({ sessions }) => sessions),
    };
    return { presence, silent };
  }

  /** Clients can move between servers, so the most recent report of the lease's holder wins. */
  #holderOf(lease: number, { leases }: Presence, reader: Principal): Omit<Holder, 'since'> {
    const { owner = 0, clientName } = this.#parts.machine.lease(lease) ?? {};
    const client = leases.find((one) => one.lease === lease);
    return {
      holder: this.#nameOf(owner) || (client?.user ?? ''),
      ...detailsFor(reader, client),
      ...(clientName !== undefined && isOwn(owner, reader) && { clientName }),
    };
  }

  #shown(client: Client, reader: Principal): Holder {
    return {
      holder: client.user,
      ...detailsFor(reader, client),
      since: this.#parts.clock.wallMs() - client.agoMs,
    };
  }

  #nameOf(owner: number): string {
    if (owner === SERVER) return 'server';
    if (owner === 0) return '';
    for (const [name, { id }] of this.#parts.machine.access.users) if (id === owner) return name;
    return '';
  }

  #since(times: CounterTimes, number: number): number | null {
    return times.when(number, this.#parts.clock.wallMs());
  }

  /** Milliseconds until this log time. */
  #left(endsAtMs: number): number {
    return Math.max(0, Math.round(endsAtMs - this.#parts.logTimeMs()));
  }
}

const manages = ({ enforcedPermissions: permissions }: Principal): boolean =>
  permissions === null || permissions.mayAll('manage');

const isOwn = (owner: number, reader: Principal): boolean =>
  manages(reader) || (owner !== 0 && owner === reader.userId);

/** A client's address and name are visible only to administrators and to the same user. */
function detailsFor(reader: Principal, client: Client | undefined): Pick<Holder, 'address' | 'clientName'> {
  const isVisible =
    client !== undefined && (manages(reader) || (client.user !== '' && client.user === reader.user));
  return isVisible
    ? { address: client.address, clientName: client.clientName || null }
    : { address: null, clientName: null };
}

function numberOf(after: string): number {
  if (after === '') return 0;
  if (/^\d{1,15}$/.test(after)) return Number(after);
  throw invalid(`invalid cursor ${after}: "after" must be the "next" value of the previous page`);
}

/** Builds the cursor from the last row, so that it reveals nothing that the reader is not allowed to see. */
function nextOf(rows: readonly HoldingRow[], cursorOf = ({ id }: HoldingRow) => String(id)): string | null {
  const last = rows[ROWS_MAX - 1];
  return last === undefined ? null : cursorOf(last);
}
