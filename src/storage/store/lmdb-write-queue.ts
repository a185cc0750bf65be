import fs from 'node:fs';
import { beginCollection } from '../../base/begin-collection.ts';
import type { Timer } from '../../base/clock.ts';
import { messageOf } from '../../common/errors.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { RunJob } from './bulk/run-file.ts';
import { buildEnv, writeRun } from './bulk/run-jobs.ts';
import { EnvWriter } from './env-writer.ts';
import { allocate, type Allocation } from './lmdb-held-space.ts';
import { beginCopy, EnvCopy, holdInCopy, removeCopy, replaceWithCopy } from './lmdb-copy.ts';
import type { Env } from './lmdb-env.ts';
import { failureOf } from './lmdb-failures.ts';
import type {
  WriterAnswer,
  WriterDetails,
  WriterNotice,
  WriterRequest,
  WriterIdle,
} from './lmdb-messages.ts';
import { movePages } from './lmdb-move.ts';
import type { StateKey } from './store.ts';

/** A staged state is written in transactions of about this size, not in one per chunk. */
const STAGE_BYTES = 8 * 1024 * 1024;
/** A batch of this size leaves enough garbage to justify a collection. */
const LARGE_BATCH_BYTES = 4 * 1024 * 1024;
/** After this much idle time, the thread asks to be stopped to free its memory. */
const IDLE_MS = 60_000;

/** The writer thread's connection to the main thread. */
export interface WriterPort {
  postMessage(message: WriterAnswer | WriterIdle): void;
  close(): void;
}

/** A `shrink` request in progress. */
interface Shrink {
  readonly id: number;
  readonly directory: string;
  copy: EnvCopy | null;
}

/** Executes the requests of the main thread in the writer thread, one at a time. */
export class LmdbWriteQueue {
  readonly #port: WriterPort;
  readonly #openEnv: (directory: string) => Env;
  /** Keyed by the directory of the environment. */
  readonly #writers = new Map<string, EnvWriter>();
  /** Encoded entries (batch-format.ts) for the next write, keyed by the directory of the environment. */
  readonly #batches = new Map<string, Uint8Array[]>();
  /** The shrinks in progress, keyed by the directory of the environment. */
  readonly #shrinks = new Map<string, Shrink>();
  /** Directories in which a copy has replaced the environment only partly, with the error for all further writes. */
  readonly #broken = new Map<string, Error>();
  #lastRequest = Promise.resolve();
  #receivedMessages = 0;
  #isStopping = false;
  #rest: Timer | null = null;

  constructor(port: WriterPort, openEnv: (directory: string) => Env) {
    this.#port = port;
    this.#openEnv = openEnv;
  }

  receive(message: WriterNotice | WriterRequest): void {
    this.#receivedMessages++;
    this.#rest?.cancel();
    if (message.type === 'stop') this.#interrupt();
    if (message.type === 'collect') this.#collect(message.directory, message.records);
    else this.#enqueue(() => this.#perform(message));
  }

  /** A large write can take many seconds, and its journal lets the next start complete it. */
  #interrupt(): void {
    this.#isStopping = true;
    for (const writer of this.#writers.values()) writer.mustStop = true;
  }

  #enqueue(task: () => Promise<void>): void {
    this.#lastRequest = this.#lastRequest.then(task);
  }

  async #perform(request: WriterRequest): Promise<void> {
    switch (request.type) {
      case 'stage':
        return this.#answer(request, this.#stage(request.directory, request.records));
      case 'write': {
        const bytes = this.#bytesOf(request.directory);
        await this.#answer(request, this.#write(request.directory, request.position), () => ({
          isJournaled: this.#writers.get(request.directory)?.isJournaled === true,
        }));
        // Start a garbage collection, because nothing else in this thread would trigger one before the next batch.
        if (bytes >= LARGE_BATCH_BYTES) beginCollection();
        return;
      }
      case 'run':
        return this.#answer(request, this.#run(request.directory, request.job));
      case 'build':
        return this.#answer(request, this.#build(request.directory, request.runs, request.position));
      case 'discard':
        this.#batches.delete(request.directory);
        return this.#answer(request, Promise.resolve());
      case 'shrink': {
        const shrink = { ...request, copy: null };
        this.#shrinks.set(request.directory, shrink);
        return this.#continueShrink(shrink);
      }
      case 'pack':
        return this.#answer(request, this.#pack(request.directory, request.from));
      case 'move':
        return this.#answer(request, this.#move(request.directory));
      case 'allocate':
        return this.#answer(request, this.#allocate(request.file));
      case 'trim':
        return this.#answer(request, this.#trim(request.directory, request.journalBytes, request.pageBytes));
      case 'release':
        return this.#answer(request, this.#release(request.directory));
      case 'remove':
        return this.#answer(request, this.#remove(request.directory));
      case 'stop':
        return this.#stop();
    }
  }

  async #answer(
    { id, directory }: { id: number; directory: string },
    done: Promise<WriterDetails | void>,
    detailsOfFailure?: () => WriterDetails,
  ): Promise<void> {
    const answer = await done.then(
      (details) => ({ id, failure: null, ...details }),
      (error: unknown) => ({ id, failure: failureOf(error, directory), ...detailsOfFailure?.() }),
    );
    this.#port.postMessage(answer);
    this.#rest?.cancel();
    this.#rest = nodeClock.setTimer(IDLE_MS, () => {
      // Stopping would drop the unwritten entries, and the next thread would write the position without them.
      if (this.#batches.size === 0) this.#port.postMessage({ idleSince: this.#receivedMessages });
    });
  }

  async #stop(): Promise<void> {
    for (const directory of [...this.#shrinks.keys(), ...this.#writers.keys()])
      await this.#release(directory);
    this.#rest?.cancel();
    this.#port.close();
  }

  async #release(directory: string): Promise<void> {
    this.#batches.delete(directory);
    await this.#endShrink(directory, new Error('the state was closed'));
    await this.#closeWriter(directory);
  }

  #writerOf(directory: string): EnvWriter {
    const broken = this.#broken.get(directory);
    if (broken !== undefined) throw broken;
    const writer = this.#writers.get(directory) ?? new EnvWriter(directory, this.#openEnv(directory));
    writer.mustStop = this.#isStopping;
    this.#writers.set(directory, writer);
    return writer;
  }

  async #closeWriter(directory: string): Promise<void> {
    const writer = this.#writers.get(directory);
    this.#writers.delete(directory);
    await writer?.close();
  }

  async #remove(directory: string): Promise<void> {
    await this.#release(directory);
    fs.rmSync(directory, { recursive: true, force: true });
  }

  #collect(directory: string, records: Uint8Array): void {
    const chunks = this.#batches.get(directory) ?? [];
    chunks.push(records);
    this.#batches.set(directory, chunks);
  }

  #bytesOf(directory: string): number {
    return (this.#batches.get(directory) ?? []).reduce((sum, { length }) => sum + length, 0);
  }

  async #stage(directory: string, records: Uint8Array): Promise<void> {
    this.#collect(directory, records);
    if (this.#bytesOf(directory) >= STAGE_BYTES) await this.#write(directory, null);
  }

  /** Writes what was collected or staged, and the position. After a failure, all of it must be sent again. */
  async #write(directory: string, position: Uint8Array | null): Promise<void> {
    const chunks = this.#batches.get(directory) ?? [];
    this.#batches.delete(directory);
    try {
      await this.#writerOf(directory).write(chunks, position);
    } catch (error) {
      // The write may have been applied in part, so the copy can no longer follow the original.
      await this.#endShrink(directory, error);
      throw error;
    }
    const copy = this.#shrinks.get(directory)?.copy;
    await copy?.repeat(chunks).catch((error: unknown) => this.#endShrink(directory, error));
  }

  async #run(directory: string, job: RunJob): Promise<WriterDetails> {
    const batch = this.#batches.get(directory) ?? [];
    this.#batches.delete(directory);
    // A copy would lack the entries of the runs.
    await this.#endShrink(directory, new Error('a bulk load has begun'));
    const run = writeRun(job, batch, () => this.#writerOf(directory).read('', Infinity));
    if (job.from === 'batch') beginCollection();
    return { run };
  }

  async #build(directory: string, runs: readonly string[], position: Uint8Array): Promise<void> {
    try {
      await buildEnv(beginCopy(directory), runs, position, this.#openEnv);
      await this.#closeWriter(directory);
      this.#replace(directory);
    } finally {
      removeCopy(directory);
    }
  }

  async #pack(directory: string, from: StateKey): Promise<WriterDetails> {
    return { next: await this.#writerOf(directory).pack(from) };
  }

  async #move(directory: string): Promise<WriterDetails> {
    // This throws if the directory is broken.
    this.#writerOf(directory);
    await this.#closeWriter(directory);
    return { moved: movePages(directory) };
  }

  async #allocate(file: Allocation): Promise<void> {
    allocate(file);
  }

  async #trim(directory: string, journalBytes: number, pageBytes: number): Promise<void> {
    this.#writerOf(directory).trim(journalBytes, pageBytes);
  }

  /** Does one step of a shrink, and queues the next one behind the requests that have arrived meanwhile. */
  async #continueShrink(shrink: Shrink): Promise<void> {
    const { directory } = shrink;
    if (this.#shrinks.get(directory) !== shrink) return;
    try {
      const original = this.#writerOf(directory);
      const copy = (shrink.copy ??= new EnvCopy(directory, this.#openEnv));
      if (!(await copy.step(original))) return this.#enqueue(() => this.#continueShrink(shrink));
      shrink.copy = null;
      await copy.close();
      holdInCopy(directory, original.heldBytes);
      await this.#closeWriter(directory);
      this.#replace(directory);
    } catch (error) {
      return this.#endShrink(directory, error);
    }
    return this.#endShrink(directory, null);
  }

  #replace(directory: string): void {
    try {
      replaceWithCopy(directory);
    } catch (error) {
      // Both files hold the current state, but it is unknown which one a restart will find.
      this.#broken.set(directory, new Error(`its file could not be replaced: ${messageOf(error)}`));
      throw error;
    }
  }

  /** Answers the directory's shrink request, if there is one, and removes what is left of the copy. */
  async #endShrink(directory: string, error: unknown): Promise<void> {
    const shrink = this.#shrinks.get(directory);
    if (shrink === undefined) return;
    this.#shrinks.delete(directory);
    try {
      await shrink.copy?.close();
      removeCopy(directory);
    } catch {
      // Ignore the error: the next shrink or the next start removes the copy.
    }
    await this.#answer(shrink, error === null ? Promise.resolve() : Promise.reject(error));
  }
}
