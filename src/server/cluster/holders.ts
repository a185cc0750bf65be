import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../base/errors.ts';
import { SERVER } from '../../kv/commands.ts';
import type { LeasedKey } from '../../kv/holdings.ts';
import type { KvStateMachine } from '../../kv/machine.ts';
import type { Principal } from '../../service/access/principal.ts';
import { escapeBytes, unescapeBytes } from '../../listeners/escaped-bytes.ts';
import type { CounterTimes } from './counter-times.ts';
import { askAll, type Silent } from '../admin/client.ts';
import { findLocks, scan } from './locks.ts';
import {
  NOBODY,
  type Client,
  type ConnectedClients,
  type Presence,
  type PresenceQuestion,
} from './presence.ts';

export const kindsOfHolding = ['locks', 'leases', 'sessions', 'clients'] as const;
export type KindOfHolding = (typeof kindsOfHolding)[number];

/** Rows of a page. */
const ROWS_MAX = 100;
/** Names of keys with one lease. */
const KEYS_MAX = 100;

/** Somebody who holds something, or waits for it. */
interface Holder {
  /** The name of a user; empty where nobody knows it. */
  readonly holder: string;
  /** Of his machine; null where no server is connected with him, or the reader may not know. */
  readonly address: string | null;
  /** Milliseconds since 1970; null: longer ago than this server remembers. */
  readonly since: number | null;
}

/** A lock has a name, everything else a number. */
export interface HoldingRow extends Holder {
  readonly name?: string;
  readonly id?: number;
  /** Milliseconds that are left, unless the holder is heard again. Clients have none. */
  readonly ttl?: number;
  /** Of a lock: the fencing token. */
  readonly token?: number;
  readonly lease?: number;
  /** Of a lease: the first hundred that the reader may read. */
  readonly keys?: readonly string[];
  readonly waiting?: readonly Holder[];
  readonly server?: number;
  readonly protocol?: string;
}

export interface HoldingPage {
  readonly rows: readonly HoldingRow[];
  /** What the next page is asked for with; null: this is the last one. */
  readonly next: string | null;
  /** What only their clients' server knows is missing, of these. */
  readonly silent: readonly Silent[];
}

export interface HoldersParts {
  readonly clock: Pick<Clock, 'wallMs' | 'nextTurn'>;
  readonly machine: KvStateMachine;
  readonly logTimeMs: () => number;
  readonly servers: () => readonly number[];
  readonly times: { readonly [What in 'versions' | 'leases' | 'sessions']: CounterTimes };
  /** Asks another server, or this one. */
  readonly ask: (server: number, message: object) => Promise<unknown>;
}

/**
 * Who holds what since when. What is held stands in the replicated state; who the holder is only the server knows that he is connected
 * to, so all are asked. Who does not manage the cluster sees what he holds himself, and locks that he may read.
 */
export class Holders {
  readonly #parts: HoldersParts;

  constructor(parts: HoldersParts) {
    this.#parts = parts;
  }

  /** `after` is the `next` of the page before, or empty. */
  page(kind: KindOfHolding, after: string, reader: Principal): Promise<HoldingPage> {
    switch (kind) {
      case 'locks':
        return this.#locks(after, reader);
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
    const place = { lease: Number(lease), key: unescapeBytes(name) };
    const seen = await findLocks(machine, clock, place, ROWS_MAX, reader.rights);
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

  async #leases(after: number, reader: Principal): Promise<HoldingPage> {
    const { machine, times, clock } = this.#parts;
    const seen = await scan(
      clock,
      ROWS_MAX,
      (last: { id: number; owner: number; expiresAtMs: number } | undefined, count) =>
        machine.holdings.leases(last?.id ?? after, count),
      (lease) => (isOwn(lease.owner, reader) && machine.lease(lease.id) !== undefined ? lease : null),
    );
    const { presence, silent } = await this.#presence({ leases: seen.map(({ id }) => id) });
    const rows: HoldingRow[] = [];
    for (const { id, expiresAtMs } of seen) {
      const keys = await scan(
        clock,
        KEYS_MAX,
        (last: LeasedKey = { lease: id, key: '' }, count) =>
          machine.holdings.leasedKeys(last, count).filter(({ lease }) => lease === id),
        ({ key }) => (reader.rights?.may('read', key) === false ? null : escapeBytes(key)),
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
        machine.holdings.sessions(last?.id ?? after, count),
      (session) => (isOwn(session.owner, reader) ? session : null),
    );
    const { presence, silent } = await this.#presence({ sessions: seen.map(({ id }) => id) });
    const rows = seen.map(({ id, owner, lastActivityMs }): HoldingRow => {
      const client = presence.sessions.find(({ session }) => session === id);
      return {
        id,
        holder: this.#nameOf(owner),
        address: client === undefined ? null : addressFor(reader, client),
        since: this.#since(times.sessions, id),
        ttl: this.#left(lastActivityMs + machine.sessionTtlMs),
      };
    });
    return { rows, next: nextOf(rows), silent };
  }

  /** Server by server, each connection by its number there. */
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

  /** What all servers know of their clients. */
  async #presence(
    of: Partial<PresenceQuestion>,
  ): Promise<{ readonly presence: Presence; readonly silent: readonly Silent[] }> {
    const { servers, ask } = this.#parts;
    const question = { ask: 'presence', keys: [], leases: [], sessions: [], ...of } as const;
    const isEmpty = question.keys.length + question.leases.length + question.sessions.length === 0;
    if (isEmpty) return { presence: NOBODY, silent: [] };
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

  /** Clients move from one server to another: the last that was heard of him counts. */
  #holderOf(lease: number, { leases }: Presence, reader: Principal): Pick<Holder, 'holder' | 'address'> {
    const owner = this.#nameOf(this.#parts.machine.lease(lease)?.owner ?? 0);
    const client = leases.find((one) => one.lease === lease);
    return {
      holder: owner || (client?.user ?? ''),
      address: client === undefined ? null : addressFor(reader, client),
    };
  }

  #shown(client: Client, reader: Principal): Holder {
    return {
      holder: client.user,
      address: addressFor(reader, client),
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

const manages = ({ rights }: Principal): boolean => rights === null || rights.mayAll('manage');

const isOwn = (owner: number, reader: Principal): boolean =>
  manages(reader) || (owner !== 0 && owner === reader.userId);

/** Where people work from is for those to know who manage the cluster, and for themselves. */
const addressFor = (reader: Principal, { address, user }: Client): string | null =>
  manages(reader) || (user !== '' && user === reader.user) ? address : null;

function numberOf(after: string): number {
  if (after === '') return 0;
  if (/^\d{1,15}$/.test(after)) return Number(after);
  throw new KvraftError('INVALID_ARGUMENT', `after is what stood in next of the page before, not ${after}`);
}

/** The cursor is made of the last row, so it contains nothing that the reader may not see. */
function nextOf(rows: readonly HoldingRow[], cursorOf = ({ id }: HoldingRow) => String(id)): string | null {
  const last = rows[ROWS_MAX - 1];
  return last === undefined ? null : cursorOf(last);
}
