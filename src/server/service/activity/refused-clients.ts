import type { Clock } from '../../../base/clock.ts';
import type { ClientRefusals } from '../../../api/http/top.ts';
import { clientId, identityOf, keptKey, type Caller } from './executed.ts';

const ROWS_MAX = 1_000;

/** `key` is a key of the store, with one character per byte. */
export type RefusedClient = Omit<ClientRefusals, 'database'>;

type Row = Omit<RefusedClient, 'ageMs'> & { readonly atMs: number };

/** Counts the refusals of each client by reason. A count ends when the client has had none for `recentMs`. */
export class RefusedClients {
  readonly #clock: Clock;
  readonly #recentMs: number;
  /** The most recent refusal comes last. */
  readonly #rows = new Map<string, Row>();

  constructor(clock: Clock, recentMs: number) {
    this.#clock = clock;
    this.#recentMs = recentMs;
  }

  add(caller: Caller, reason: string, remedy: string, command = '', key = ''): void {
    const client = identityOf(caller);
    const id = `${reason}\n${clientId(client)}`;
    const atMs = this.#clock.monotonicMs();
    const last = this.#rows.get(id);
    const count = last !== undefined && atMs - last.atMs < this.#recentMs ? last.count + 1 : 1;
    this.#rows.delete(id);
    this.#rows.set(id, {
      reason,
      remedy,
      count,
      atMs,
      ...client,
      ...(command !== '' && { command: keptKey(command) }),
      ...(key !== '' && { key: keptKey(key) }),
    });
    if (this.#rows.size > ROWS_MAX) this.#rows.delete(this.#rows.keys().next().value as string);
  }

  get recent(): RefusedClient[] {
    const nowMs = this.#clock.monotonicMs();
    return [...this.#rows.values()]
      .map(({ atMs, ...row }) => ({ ...row, ageMs: Math.round(nowMs - atMs) }))
      .filter(({ ageMs }) => ageMs < this.#recentMs);
  }
}
