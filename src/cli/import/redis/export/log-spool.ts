/** Reads the committed log into temporary files, because the servers do not keep it while a copy runs or Redis is down. */
import { randomUUID } from 'node:crypto';
import { closeSync, openSync, readSync, unlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { RpcLogPage } from '../../../../api/rpc/rpc-replies.ts';
import { KvraftError, messageOf } from '../../../../base/errors.ts';
import type { EntryId } from '../../../../replication/replica/log-export.ts';
import type { Feed } from '../../../backup/archive/cluster-feed.ts';
import { temporaryDirectory } from '../../../own-directories.ts';
import { Refusal } from './failures.ts';

/** This and the time of one transaction are the usual lag. */
const POLL_MS = 50;
const RETRY_MS = 250;
/** Space is freed in files of this size. */
const FILE_BYTES = 16 * 1024 * 1024;

/** Connects to the cluster. The signal ends all requests of the feed. */
export type Connect = (signal: AbortSignal) => Promise<Feed>;

export interface SpooledPage extends RpcLogPage {
  /** The index before the first entry. */
  readonly after: number;
  /** By `performance.now`. A page with a `state` completes the writes that were acknowledged before this time. */
  readonly askedMs: number;
}

interface SpoolFile {
  readonly descriptor: number;
  readonly pages: (Omit<SpooledPage, 'entries'> & { readonly offset: number; readonly length: number })[];
  bytes: number;
}

export class LogSpool implements AsyncDisposable {
  /** Why the log cannot be read at the moment, or null. */
  fault: string | null = null;
  /** The size of the pages that have not been taken. */
  bytes = 0;
  readonly #files: SpoolFile[] = [];
  readonly #closed = new AbortController();
  readonly #reading: Promise<void>;
  #end: EntryId;
  #failure: Error | null = null;
  #wake = (): void => undefined;

  constructor(connect: Connect, { index, term }: EntryId) {
    this.#end = { index, term };
    this.#reading = this.#read(connect).catch((error: unknown) => void (this.#failure = error as Error));
  }

  /** Returns the next page, or null if none has arrived. */
  take(): SpooledPage | null {
    while (this.#files.length > 1 && this.#files[0]?.pages.length === 0)
      closeSync((this.#files.shift() as SpoolFile).descriptor);
    const [file] = this.#files;
    const page = file?.pages.shift();
    if (file === undefined || page === undefined) return null;
    const entries = Buffer.allocUnsafe(page.length);
    readSync(file.descriptor, entries, 0, page.length, page.offset);
    this.bytes -= page.length;
    return { ...page, entries };
  }

  /** Waits briefly for a page. If none can follow, it throws the reason: `COMPACTED`, a `Refusal` or an error of the disk. */
  async wait(): Promise<void> {
    if (this.#files.some(({ pages }) => pages.length > 0)) return;
    if (this.#failure !== null) throw this.#failure;
    await Promise.race([sleep(RETRY_MS), new Promise<void>((resolve) => (this.#wake = resolve))]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closed.abort();
    await this.#reading;
    for (const { descriptor } of this.#files.splice(0)) closeSync(descriptor);
  }

  async #read(connect: Connect): Promise<void> {
    const { signal } = this.#closed;
    for (;;) {
      try {
        await using feed = await connect(signal);
        for (;;) {
          const askedMs = performance.now();
          const page = await feed.readLog(this.#end);
          this.#add(page, askedMs);
          if (page.state !== null) await sleep(POLL_MS, undefined, { signal });
        }
      } catch (error) {
        if (!(error instanceof KvraftError) || error instanceof Refusal || error.code === 'COMPACTED')
          throw error;
        this.fault = `kvraft: ${messageOf(error)}`;
        await sleep(RETRY_MS, undefined, { signal });
      }
    }
  }

  #add({ entries, ...page }: RpcLogPage, askedMs: number): void {
    const last = this.#files.at(-1);
    const file = last !== undefined && last.bytes < FILE_BYTES ? last : this.#newFile();
    writeFileSync(file.descriptor, entries);
    // The pages of an idle cluster must not pile up.
    if (file.pages.at(-1)?.length === 0) file.pages.pop();
    file.pages.push({ ...page, after: this.#end.index, askedMs, offset: file.bytes, length: entries.length });
    file.bytes += entries.length;
    this.bytes += entries.length;
    this.#end = { index: page.index, term: page.term };
    this.fault = null;
    this.#wake();
  }

  #newFile(): SpoolFile {
    const path = join(temporaryDirectory(), `kvraft-log-${randomUUID()}`);
    const file = { descriptor: openSync(path, 'ax+', 0o600), pages: [], bytes: 0 };
    // Without a name, the file disappears even if the process is killed.
    unlinkSync(path);
    this.#files.push(file);
    return file;
  }
}
