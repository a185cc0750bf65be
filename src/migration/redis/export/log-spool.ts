/** Reads the committed log into temporary files, because the servers do not keep it while a copy runs or Redis is down. */
import { pause, retry, type Attempt } from '../../../base/retry.ts';
import type { RpcLogPage } from '../../../api/rpc/rpc-replies.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { EntryId } from '../../../replication/replica/log/log-export.ts';
import type { Feed } from '../../../backup/archive/cluster-feed.ts';
import { TemporaryDirectoryFull } from '../../../common/own-directories.ts';
import { Spool } from '../../spool.ts';
import { Refusal } from './failures.ts';

/** This and the time of one transaction are the usual lag. */
const POLL_MS = 50;
const RETRY_MS = 250;

/** Connects to the cluster. The signal ends all requests of the feed. */
export type Connect = (signal: AbortSignal) => Promise<Feed>;

export interface SpooledPage extends RpcLogPage {
  /** The index before the first entry. */
  readonly after: number;
  /** By `performance.now`. A page with a `state` completes the writes that were acknowledged before this time. */
  readonly askedMs: number;
}

export class LogSpool implements AsyncDisposable {
  /** Why the log cannot be read at the moment, or null. */
  fault: string | null = null;
  readonly #entries = new Spool();
  readonly #pages: (Omit<SpooledPage, 'entries'> & { readonly length: number })[] = [];
  readonly #closed = new AbortController();
  readonly #reading: Promise<void>;
  #end: EntryId;
  #failure: Error | null = null;
  #wake = (): void => undefined;

  constructor(connect: Connect, { index, term }: EntryId) {
    this.#end = { index, term };
    this.#reading = this.#read(connect).catch((error: unknown) => void (this.#failure = error as Error));
  }

  /** The size of the pages that have not been taken. */
  get bytes(): number {
    return this.#entries.unreadBytes;
  }

  /** Returns the next page, or null if none has arrived. */
  async take(): Promise<SpooledPage | null> {
    const page = this.#pages.shift();
    if (page === undefined) return null;
    const entries = (await this.#entries.read(page.length)) ?? Buffer.alloc(0);
    return { ...page, entries };
  }

  /** Waits briefly for a page. If none can follow, it throws the reason: `COMPACTED`, a `Refusal` or an error of the disk. */
  async wait(): Promise<void> {
    if (this.#pages.length > 0) return;
    if (this.#failure !== null) throw this.#failure;
    await Promise.race([pause(RETRY_MS), new Promise<void>((resolve) => (this.#wake = resolve))]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closed.abort();
    await this.#reading;
    await this.#entries[Symbol.asyncDispose]();
  }

  #read(connect: Connect): Promise<never> {
    const { signal } = this.#closed;
    const read = async ({ recovered }: Attempt): Promise<never> => {
      await using feed = await connect(signal);
      for (;;) {
        const askedMs = performance.now();
        const page = await feed.readLog(this.#end);
        await this.#add(page, askedMs);
        recovered();
        this.#wake();
        if (page.state !== null) await pause(POLL_MS, { signal });
      }
    };
    const faultOf = (error: unknown): string | null => {
      if (!(error instanceof KvraftError) || error instanceof Refusal || error.code === 'COMPACTED')
        return null;
      return error instanceof TemporaryDirectoryFull ? error.message : `kvraft: ${error.message}`;
    };
    return retry(read, { signal, delayMs: RETRY_MS, faultOf, onFault: (fault) => (this.fault = fault) });
  }

  async #add({ entries, ...page }: RpcLogPage, askedMs: number): Promise<void> {
    await this.#entries.write(entries);
    // The pages of an idle cluster must not pile up.
    if (this.#pages.at(-1)?.length === 0) this.#pages.pop();
    this.#pages.push({ ...page, after: this.#end.index, askedMs, length: entries.length });
    this.#end = { index: page.index, term: page.term };
  }
}
