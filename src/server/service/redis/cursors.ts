/**
 * The positions of the cursors that Redis ports issue (`state/redis/cursors/format.ts`). Each server keeps them in memory.
 *
 * The positions of a chain ascend, so an earlier one can stand in for one that is lost: the scan then repeats some keys, but misses
 * none. Positions reach the other servers through the log: the first of a chain before the client gets it, and the others in the
 * background. See docs/adr/0052-caches-and-cursors.md.
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import type { MemoryAccount } from '../../../common/memory-account.ts';
import { copyText } from '../../../api/redis/encoding.ts';
import {
  chainName,
  fallbackOf,
  firstCursor,
  firstOfChain,
  PAGES,
  parseCursor,
  restartsAfter,
  type Cursor,
} from '../../../state/redis/cursors/format.ts';
import { CursorPool } from '../../../state/redis/cursors/pool.ts';
import {
  cursorFields,
  KEEP_CURSORS,
  storable,
  type Cursors,
  type StoredCursorsView,
} from '../../../state/redis/cursors/stored.ts';

const CHAIN_BYTES_MAX = 64 * 1_024;
const CHAIN_OVERHEAD_BYTES = 256;
const PAGE_OVERHEAD_BYTES = 32;
/** The first pages of a chain are shared without a delay, because its client may be one that changes servers often. */
const PROMPT_PAGES = 6;
const SHARE_DELAY_MS = 20;
/** How long a scan waits for a position to enter the log or to arrive from it. */
const WAIT_MS_MAX = 1_000;
/** How long other scans can use a chain without sharing it again. A server that has restarted meanwhile lacks it. */
const REUSE_MS_MAX = 10_000;

interface Chain {
  /** By page. Positions that have not arrived are missing. */
  readonly positions: (string | undefined)[];
  /** Only the server that has started a chain extends it, so a cursor never means two positions. */
  readonly isOwn: boolean;
  bytes: number;
  /** When its first position last arrived from the log. */
  learnedMs: number;
  /** The first cursor of the latest chain that continues this one. */
  successor: number | null;
}

interface Machine {
  readonly redis: { readonly cursors: StoredCursorsView };
}

/** Sends texts to `learn` on all servers. Calls back when they are in the log, or cannot be. */
export type SharePositions = (fields: readonly string[], done: () => void) => void;

export class ScanCursors {
  readonly #machine: Machine;
  readonly #clock: Clock;
  readonly #memory: MemoryAccount;
  readonly #newId: () => string;
  readonly #share: SharePositions;
  /** Chains that have a successor are kept apart, so that a fast scan does not evict the cursor of a slow one. */
  readonly #latest: CursorPool<Chain>;
  readonly #passed: CursorPool<Chain>;
  #unshared: string[] = [];
  #unsharedBytes = 0;
  #hasNewChain = false;
  #timer: Timer | null = null;
  readonly #onLearned = new Set<() => void>();

  /** `newId` returns a text that no server has used before. */
  constructor(
    machine: Machine,
    clock: Clock,
    memory: MemoryAccount,
    newId: () => string,
    share: SharePositions,
  ) {
    const pool = (): CursorPool<Chain> =>
      new CursorPool(memory.shareOf('cursors') / 2, (_name, { bytes }) => memory.charge(-bytes));
    this.#latest = pool();
    this.#passed = pool();
    this.#machine = machine;
    this.#memory = memory;
    this.#clock = clock;
    this.#newId = newId;
    this.#share = share;
  }

  /** Whether the text has the form of a cursor, but this server does not have its exact position. */
  isMissing(user: string, text: string): boolean {
    const cursor = parseCursor(user, text);
    return cursor !== null && this.#exact(user, cursor) === undefined;
  }

  /** Whether scripts can look up the cursor. */
  isStored(user: string, text: string): boolean {
    return this.#machine.redis.cursors.positionOf(user, text) !== undefined;
  }

  /** The command that lets scripts look up these cursors, or null if this server can add nothing to what they know. */
  keepCommand(user: string, texts: readonly string[]): string[] | null {
    const cursors = texts.flatMap((text): Cursors => {
      const cursor = this.isStored(user, text) ? null : parseCursor(user, text);
      const position = cursor === null ? undefined : this.#nearest(user, cursor);
      return position === undefined ? [] : [[text, { position, database: null }]];
    });
    return cursors.length === 0 ? null : [KEEP_CURSORS, ...cursorFields(user, 'latest', storable(cursors))];
  }

  /** Waits for the positions that may still be on their way. Call it behind a read barrier. It can call back at once. */
  waitFor(user: string, texts: readonly string[], done: () => void): void {
    const isExpected = (text: string): boolean =>
      this.isMissing(user, text) && this.#chain(parseCursor(user, text)?.name ?? '') !== undefined;
    const expected = texts.filter(isExpected);
    if (expected.length === 0) return done();
    const end = this.#withTimeout(() => {
      this.#onLearned.delete(check);
      done();
    });
    const check = (): void => {
      while (expected.length > 0 && !isExpected(expected.at(-1) ?? '')) expected.pop();
      if (expected.length === 0) end();
    };
    this.#onLearned.add(check);
  }

  /** The position at which a scan continues. Returns the text itself if it is not a usable cursor. */
  positionOf(user: string, text: string): string {
    const cursor = parseCursor(user, text);
    if (cursor === null) return text;
    return this.#nearest(user, cursor) ?? fallbackOf(cursor);
  }

  /** Returns the cursor for the position that a SCAN with the cursor `given` has reached. Call `afterSharing` before sending it. */
  issue(user: string, given: string, position: string): string {
    const last = parseCursor(user, given);
    // Equal first pages share one cursor.
    if (last === null) {
      const first = this.#firstFor(user, position, 0, position);
      return this.#reuse(user, first, 0, position, '') ?? this.#startChain(user, first, position, '');
    }
    const chain = this.#chain(last.name);
    const page = last.page + 1;
    const reused =
      this.#reuse(user, last.first, page, position, '') ??
      this.#reuse(user, chain?.successor ?? null, 0, position, last.name);
    if (reused !== null) return reused;
    if (
      chain?.isOwn === true &&
      page === chain.positions.length &&
      page < PAGES &&
      chain.bytes < CHAIN_BYTES_MAX
    ) {
      this.#add(last.name, page, position, '');
      if (page < PROMPT_PAGES) this.#flush();
      return String(Number(given) + 1);
    }
    const restarts = restartsAfter(last, this.#nearest(user, last) === undefined);
    return this.#startChain(
      user,
      this.#firstFor(user, this.#newId(), restarts, position),
      position,
      last.name,
    );
  }

  /** Calls back when all servers can continue from the cursors that have just been issued. It can call back at once. */
  afterSharing(done: () => void): void {
    if (!this.#hasNewChain) return done();
    this.#hasNewChain = false;
    this.#flush(this.#withTimeout(done));
  }

  /** Stores the positions that a server has shared. Called in the middle of applying an entry. */
  learn(fields: readonly string[]): void {
    for (let at = 0; at < fields.length; at += 4) {
      const [name = '', page, position = '', parent = ''] = fields.slice(at, at + 4);
      const chain = this.#store(name, Number(page), position, parent, false);
      if (page === '0') chain.learnedMs = this.#clock.monotonicMs();
    }
    for (const check of this.#onLearned) this.#clock.defer(check);
  }

  #chain(name: string): Chain | undefined {
    return this.#latest.get(name) ?? this.#passed.get(name);
  }

  #exact(user: string, { first, name, page }: Pick<Cursor, 'first' | 'name' | 'page'>): string | undefined {
    return (
      this.#chain(name)?.positions[page] ?? this.#machine.redis.cursors.positionOf(user, String(first + page))
    );
  }

  #nearest(user: string, cursor: Cursor): string | undefined {
    const isEarlier = (position: string | undefined, at: number): boolean =>
      at < cursor.page && position !== undefined;
    return this.#exact(user, cursor) ?? this.#chain(cursor.name)?.positions.findLast(isEarlier);
  }

  #firstFor(user: string, seed: string, restarts: number, position: string): number {
    const isTaken = (first: number): boolean =>
      (this.#exact(user, { first, name: chainName(user, first), page: 0 }) ?? position) !== position;
    return firstCursor(seed, restarts, isTaken);
  }

  /** Returns the cursor of a page if all servers have this position for it, so that a repeated scan writes nothing. */
  #reuse(user: string, first: number | null, page: number, position: string, parent: string): string | null {
    if (first === null) return null;
    const name = chainName(user, first);
    const chain = this.#chain(name);
    if (chain?.positions[page] !== position || this.#clock.monotonicMs() - chain.learnedMs > REUSE_MS_MAX)
      return null;
    this.#store(name, page, position, parent, false);
    return String(first + page);
  }

  #startChain(user: string, first: number, position: string, parent: string): string {
    this.#add(chainName(user, first), 0, position, parent);
    this.#hasNewChain = true;
    return String(first);
  }

  #add(name: string, page: number, position: string, parent: string): void {
    this.#store(name, page, position, parent, parent !== '');
    if (this.#unsharedBytes >= CHAIN_BYTES_MAX) this.#flush();
    this.#unshared.push(name, String(page), position, parent);
    this.#unsharedBytes += name.length + position.length;
    this.#timer ??= this.#clock.setTimer(SHARE_DELAY_MS, () => this.#flush());
  }

  #store(name: string, page: number, position: string, parent: string, isOwn: boolean): Chain {
    const passed = this.#latest.take(parent) ?? this.#passed.take(parent);
    if (passed !== undefined) {
      passed.successor = firstOfChain(name);
      this.#memory.charge(passed.bytes);
      this.#passed.add(parent, passed);
    }
    const known = this.#latest.take(name) ?? this.#passed.take(name);
    const chain = known ?? {
      positions: [],
      isOwn,
      bytes: CHAIN_OVERHEAD_BYTES,
      learnedMs: -Infinity,
      successor: null,
    };
    if (chain.positions[page] === undefined) chain.bytes += position.length + PAGE_OVERHEAD_BYTES;
    chain.positions[page] ??= copyText(position);
    this.#memory.charge(chain.bytes);
    this.#latest.add(name, chain);
    return chain;
  }

  #flush(done = (): void => undefined): void {
    const fields = this.#unshared;
    this.#timer?.cancel();
    this.#timer = null;
    this.#unshared = [];
    this.#unsharedBytes = 0;
    this.#share(fields, done);
  }

  /** Calls `done` once: when the returned function is called, or after `WAIT_MS_MAX`. */
  #withTimeout(done: () => void): () => void {
    let hasEnded = false;
    const end = (): void => {
      if (hasEnded) return;
      hasEnded = true;
      timer.cancel();
      done();
    };
    const timer = this.#clock.setTimer(WAIT_MS_MAX, end);
    return end;
  }
}
