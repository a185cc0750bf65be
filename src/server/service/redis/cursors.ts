/**
 * The state machine's SCAN cursor, here called a position, spells out the next key. Most clients parse a cursor as a 64-bit or
 * floating-point number, so they get a short one, and each server has a table of what those stand for.
 *
 * A chain is a run of consecutive pages of one scan on one server. Its positions ascend, so an earlier one can stand in for one that is
 * lost: the scan then repeats some keys, but misses none. Positions reach the other servers through the log: the first of a chain before
 * the client gets it, and the others in the background. See docs/adr/0052-caches-and-cursors.md.
 *
 *     cursor = BASE + (44 bits: the chain's hash) (2 bits: how often the scan has restarted) (6 bits: the page in the chain)
 */
import { createHash } from 'node:crypto';
import { encodeUtf8 } from '../../../base/byte-strings.ts';
import type { Clock, Timer } from '../../../base/clock.ts';
import type { MemoryAccount } from '../../../common/memory-account.ts';
import { copyText } from '../../../api/redis/encoding.ts';

/** A cursor is a safe integer with 16 digits. It differs from all positions, which start with 1. */
const BASE = 3e15;
const HASHES = 2 ** 44;
/** A scan whose chain is lost starts again, but only this often, so that it always ends. */
const RESTARTS_MAX = 3;
const PAGES = 64;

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
  /** The id of the latest chain that continues this one. */
  successor: number | null;
}

interface Cursor {
  readonly id: number;
  /** The chain's name. It includes the user, because a position reveals a key. */
  readonly name: string;
  readonly restarts: number;
  readonly page: number;
}

/** Sends texts to `learn` on all servers. Calls back when they are in the log, or cannot be. */
export type SharePositions = (fields: readonly string[], done: () => void) => void;

export class ScanCursors {
  readonly #clock: Clock;
  readonly #newId: () => string;
  readonly #share: SharePositions;
  /** Chains that have a successor are kept apart, so that a fast scan does not evict the cursor of a slow one. */
  readonly #latest: Chains;
  readonly #passed: Chains;
  #unshared: string[] = [];
  #unsharedBytes = 0;
  #hasNewChain = false;
  #timer: Timer | null = null;
  readonly #onLearned = new Set<() => void>();

  /** `newId` returns a text that no server has used before. */
  constructor(clock: Clock, memory: MemoryAccount, newId: () => string, share: SharePositions) {
    this.#latest = new Chains(memory);
    this.#passed = new Chains(memory);
    this.#clock = clock;
    this.#newId = newId;
    this.#share = share;
  }

  /** Whether the text has the form of a cursor, but this server does not have its exact position. */
  isMissing(user: string, text: string): boolean {
    const cursor = parseCursor(user, text);
    return cursor !== null && this.#chain(cursor.name)?.positions[cursor.page] === undefined;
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
    return this.#nearest(cursor) ?? (cursor.restarts < RESTARTS_MAX ? '0' : text);
  }

  /** Returns the cursor for the position that a SCAN with the cursor `given` has reached. Call `afterSharing` before sending it. */
  issue(user: string, given: string, position: string): string {
    const last = parseCursor(user, given);
    // Equal first pages share one cursor.
    if (last === null) {
      const id = chainId(position, 0);
      return this.#reuse(user, id, 0, position, '') ?? this.#startChain(user, id, position, '');
    }
    const chain = this.#chain(last.name);
    const page = last.page + 1;
    const reused =
      this.#reuse(user, last.id, page, position, '') ??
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
    const restarts = Math.min(RESTARTS_MAX, last.restarts + Number(this.#nearest(last) === undefined));
    return this.#startChain(user, chainId(this.#newId(), restarts), position, last.name);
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

  #nearest({ name, page }: Cursor): string | undefined {
    return this.#chain(name)?.positions.findLast((position, at) => at <= page && position !== undefined);
  }

  /** Returns the cursor of a page if all servers have this position for it, so that a repeated scan writes nothing. */
  #reuse(user: string, id: number | null, page: number, position: string, parent: string): string | null {
    if (id === null) return null;
    const name = chainName(user, id);
    const chain = this.#chain(name);
    if (chain?.positions[page] !== position || this.#clock.monotonicMs() - chain.learnedMs > REUSE_MS_MAX)
      return null;
    this.#store(name, page, position, parent, false);
    return String(BASE + id * PAGES + page);
  }

  #startChain(user: string, id: number, position: string, parent: string): string {
    this.#add(chainName(user, id), 0, position, parent);
    this.#hasNewChain = true;
    return String(BASE + id * PAGES);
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
      passed.successor = Number.parseInt(name, 10);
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

/** Chains by name, within half of the memory for cursors. The oldest of the user with the most bytes are evicted. */
class Chains {
  readonly #byUser = new Map<string, { readonly chains: Map<string, Chain>; bytes: number }>();
  readonly #memory: MemoryAccount;
  #bytes = 0;

  constructor(memory: MemoryAccount) {
    this.#memory = memory;
  }

  get(name: string): Chain | undefined {
    return this.#byUser.get(userOf(name))?.chains.get(name);
  }

  take(name: string): Chain | undefined {
    const owned = this.#byUser.get(userOf(name));
    const chain = owned?.chains.get(name);
    if (owned === undefined || chain === undefined) return undefined;
    owned.chains.delete(name);
    owned.bytes -= chain.bytes;
    this.#bytes -= chain.bytes;
    this.#memory.charge(-chain.bytes);
    if (owned.chains.size === 0) this.#byUser.delete(userOf(name));
    return chain;
  }

  add(name: string, chain: Chain): void {
    const copy = copyText(name);
    const owned = this.#byUser.get(userOf(copy)) ?? { chains: new Map<string, Chain>(), bytes: 0 };
    this.#byUser.set(userOf(copy), owned);
    owned.chains.set(copy, chain);
    owned.bytes += chain.bytes;
    this.#bytes += chain.bytes;
    this.#memory.charge(chain.bytes);
    while (this.#bytes > this.#memory.shareOf('cursors') / 2) {
      const largest = [...this.#byUser.values()].reduce((a, b) => (b.bytes > a.bytes ? b : a));
      this.take(largest.chains.keys().next().value as string);
    }
  }
}

function parseCursor(user: string, text: string): Cursor | null {
  if (!/^[3-7]\d{15}$/.test(text)) return null;
  const number = Number(text) - BASE;
  const id = Math.floor(number / PAGES);
  return { id, name: chainName(user, id), restarts: id % (RESTARTS_MAX + 1), page: number % PAGES };
}

const chainName = (user: string, id: number): string => `${id} ${encodeUtf8(user)}`;

const userOf = (name: string): string => name.slice(name.indexOf(' ') + 1);

const chainId = (seed: string, restarts: number): number => hashOf(seed) * (RESTARTS_MAX + 1) + restarts;

const hashOf = (text: string): number => createHash('sha1').update(text).digest().readUIntBE(0, 6) % HASHES;
