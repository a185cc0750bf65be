import { KvraftError } from '../common/errors.ts';
import { parseReply, type RpcRangeEntry, type RpcRangePage } from '../api/rpc/rpc-replies.ts';
import { rpcLimits } from '../api/rpc/rpc-limits.ts';
import type { Past, RpcRequest } from '../api/rpc/rpc-requests.ts';
import type { Range } from './client.ts';
import type { Link } from './link.ts';
import type { ClientParts } from './parts.ts';
import type { PendingCall } from './pending-call.ts';
import type { RangeBounds } from './selection.ts';
import { promised } from './sender.ts';

export interface RangeReaderOptions extends RangeBounds {
  readonly stale: boolean;
  readonly keysOnly: boolean;
  readonly past?: Past;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

/**
 * Reads a range page by page from a snapshot that one server holds. A range at a past version does not depend
 * on that snapshot, so it resumes on another server if the first one fails.
 */
export class RangeReader<Item> implements Range<Item> {
  readonly #parts: Pick<ClientParts, 'core' | 'clock' | 'traced'>;
  readonly #options: RangeReaderOptions;
  /** Converts a wire entry to the item that the caller receives. */
  readonly #itemOf: (entry: RpcRangeEntry) => Item;
  readonly #items: AsyncGenerator<Item>;
  #first: Promise<RpcRangePage> | null = null;
  #pending: PendingCall | null = null;
  /** The connection that holds the snapshot, and the range's ID on it. Null when there are no more pages. */
  #held: { readonly link: Link; readonly range: number } | null = null;
  #left: number;
  /** The last key received, or null before the first. */
  #lastKey: string | null = null;
  /** When the first page arrived, and how much later the current snapshot's first page did. */
  #openedMs: number | null = null;
  #resumedAfterMs = 0;
  #isEnded = false;
  #isPartial = false;

  constructor(
    parts: Pick<ClientParts, 'core' | 'clock' | 'traced'>,
    options: RangeReaderOptions,
    itemOf: (entry: RpcRangeEntry) => Item,
  ) {
    this.#parts = parts;
    this.#options = options;
    this.#itemOf = itemOf;
    this.#left = options.limit;
    this.#items = this.#iterate();
  }

  get version(): Promise<number> {
    return this.#open().then(({ version }) => version);
  }

  get isPartial(): boolean {
    return this.#isPartial;
  }

  [Symbol.asyncIterator](): AsyncIterator<Item> {
    return this.#items;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isEnded = true;
    this.#pending?.end('CLOSED');
    await this.#items.return(undefined);
    this.#release();
  }

  async *#iterate(): AsyncGenerator<Item> {
    try {
      for (let page = await this.#open(); !this.#isEnded; page = await this.#next()) {
        for (const entry of page.entries) yield this.#itemOf(this.#asOfFirstPage(entry));
        if (this.#held === null) return;
      }
    } catch (error) {
      if (!this.#isEnded) throw error;
    } finally {
      this.#isEnded = true;
      this.#release();
    }
  }

  /** A resumed range has newer TTLs. Callers need one starting time for all of them to compute when a key expires. */
  #asOfFirstPage(entry: RpcRangeEntry): RpcRangeEntry {
    // A TTL of 0 means none, and 1 means that it has passed.
    return this.#resumedAfterMs === 0 || entry.ttlMs <= 1
      ? entry
      : { ...entry, ttlMs: entry.ttlMs + this.#resumedAfterMs };
  }

  #open(): Promise<RpcRangePage> {
    this.#first ??= this.#begin(this.#options);
    return this.#first;
  }

  async #begin({
    start,
    end,
    past,
  }: Pick<RangeReaderOptions, 'start' | 'end' | 'past'>): Promise<RpcRangePage> {
    const { stale, reverse, keysOnly } = this.#options;
    const asked = { stale, start, end, reverse, entriesMax: this.#entriesMax, keysOnly };
    const page = await this.#ask({ type: 'range', ...asked, ...(past === undefined ? {} : { past }) }, null);
    const nowMs = this.#parts.clock.monotonicMs();
    this.#openedMs ??= nowMs;
    this.#resumedAfterMs = Math.round(nowMs - this.#openedMs);
    return page;
  }

  async #next(): Promise<RpcRangePage> {
    if (this.#held === null) throw new Error('the range has no more pages');
    const { link, range } = this.#held;
    try {
      return await this.#ask({ type: 'range-next', range, entriesMax: this.#entriesMax }, link);
    } catch (error) {
      const isLost = error instanceof KvraftError && error.code === 'SNAPSHOT_EXPIRED';
      if (!isLost || this.#options.past === undefined) throw error;
      return this.#resume();
    }
  }

  /** Resumes a range at a past version, on any server, after the last key received. */
  async #resume(): Promise<RpcRangePage> {
    this.#release();
    const { start, end, reverse } = this.#options;
    const { version } = await this.#open();
    const last = this.#lastKey;
    const rest = reverse ? { start, end: last ?? end } : { start: last === null ? start : `${last}\0`, end };
    return this.#begin({ ...rest, past: { version } });
  }

  get #entriesMax(): number {
    return Math.min(this.#left, rpcLimits.pageEntriesMax);
  }

  async #ask(request: RpcRequest, only: Link | null): Promise<RpcRangePage> {
    const { core, clock, traced } = this.#parts;
    const { timeoutMs, signal } = this.#options;
    const options = {
      request,
      parse: parseReply.range,
      deadlineMs: clock.monotonicMs() + timeoutMs,
      waits: false,
      only,
    };
    const page = await traced(['range'], () =>
      promised<RpcRangePage>(core, signal, (done) => {
        this.#pending = core.call(options, (outcome, link) => {
          if (outcome.ok) this.#hold(link, outcome.value);
          done(outcome);
        });
        return this.#pending;
      }),
    );
    this.#pending = null;
    return page;
  }

  /** Records where the next page comes from. Runs synchronously with the reply, before the connection can be closed. */
  #hold(link: Link | null, { range, entries, isPartial = false }: RpcRangePage): void {
    this.#isPartial ||= isPartial;
    this.#left -= entries.length;
    this.#lastKey = entries.at(-1)?.key ?? this.#lastKey;
    if (range !== 0 && this.#held === null && link !== null) {
      link.hold();
      this.#held = { link, range };
    }
    if (range === 0 || this.#left <= 0 || this.#isEnded) this.#release();
  }

  #release(): void {
    const held = this.#held;
    if (held === null) return;
    this.#held = null;
    held.link.send({ type: 'range-close', range: held.range }, parseReply.done, () => undefined);
    held.link.release();
  }
}
