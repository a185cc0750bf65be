import fs from 'node:fs';
import { beginCollection } from '../base/begin-collection.ts';
import type { Timer } from '../base/clock.ts';
import { nodeClock } from '../base/node-clock.ts';
import { EnvWriter } from './env-writer.ts';
import type { Env } from './lmdb-env.ts';
import { failureOf } from './lmdb-failures.ts';
import type { WriterAnswer, WriterNotice, WriterRequest, WriterRest } from './lmdb-messages.ts';

/** A staged state is written in transactions of about this size, not in one per chunk. */
const STAGE_BYTES = 8 * 1024 * 1024;
/** A batch of this size leaves enough garbage to justify a collection. */
const LARGE_BATCH_BYTES = 4 * 1024 * 1024;
/** After this much idle time, the thread asks to be stopped to free its memory. */
const REST_MS = 60_000;

/** The writer thread's connection to the main thread. */
export interface WriterPort {
  postMessage(message: WriterAnswer | WriterRest): void;
  close(): void;
}

/** Executes the requests of the main thread in the writer thread, one at a time. */
export class LmdbWriteQueue {
  readonly #port: WriterPort;
  readonly #openEnv: (folder: string) => Env;
  /** Keyed by the directory of the environment. */
  readonly #writers = new Map<string, EnvWriter>();
  /** Encoded entries (batch-format.ts) for the next write, keyed by the directory of the environment. */
  readonly #batches = new Map<string, Uint8Array[]>();
  #lastRequest = Promise.resolve();
  #receivedMessages = 0;
  #rest: Timer | null = null;

  constructor(port: WriterPort, openEnv: (folder: string) => Env) {
    this.#port = port;
    this.#openEnv = openEnv;
  }

  receive(message: WriterNotice | WriterRequest): void {
    this.#receivedMessages++;
    this.#rest?.cancel();
    if (message.type === 'collect') this.#collect(message.folder, message.records);
    else this.#lastRequest = this.#lastRequest.then(() => this.#perform(message));
  }

  async #perform(request: WriterRequest): Promise<void> {
    switch (request.type) {
      case 'stage':
        return this.#answer(request, this.#stage(request.folder, request.records));
      case 'write': {
        const bytes = this.#bytesOf(request.folder);
        await this.#answer(request, this.#write(request.folder, request.position));
        // Nothing else in this thread would trigger a collection before the next batch.
        if (bytes >= LARGE_BATCH_BYTES) beginCollection();
        return;
      }
      case 'discard':
        this.#batches.delete(request.folder);
        return this.#answer(request, Promise.resolve());
      case 'release':
        return this.#answer(request, this.#release(request.folder));
      case 'remove':
        return this.#answer(request, this.#remove(request.folder));
      case 'stop':
        return this.#stop();
    }
  }

  async #answer({ id, folder }: { id: number; folder: string }, done: Promise<void>): Promise<void> {
    const failure = await done.then(
      () => null,
      (error: unknown) => failureOf(error, folder),
    );
    this.#port.postMessage({ id, failure });
    this.#rest?.cancel();
    this.#rest = nodeClock.setTimer(REST_MS, () =>
      this.#port.postMessage({ restsSince: this.#receivedMessages }),
    );
  }

  async #stop(): Promise<void> {
    this.#rest?.cancel();
    for (const folder of this.#writers.keys()) await this.#release(folder);
    this.#port.close();
  }

  async #release(folder: string): Promise<void> {
    const writer = this.#writers.get(folder);
    this.#writers.delete(folder);
    this.#batches.delete(folder);
    await writer?.close();
  }

  async #remove(folder: string): Promise<void> {
    await this.#release(folder);
    fs.rmSync(folder, { recursive: true, force: true });
  }

  #collect(folder: string, records: Uint8Array): void {
    const chunks = this.#batches.get(folder) ?? [];
    chunks.push(records);
    this.#batches.set(folder, chunks);
  }

  #bytesOf(folder: string): number {
    return (this.#batches.get(folder) ?? []).reduce((sum, { length }) => sum + length, 0);
  }

  async #stage(folder: string, records: Uint8Array): Promise<void> {
    this.#collect(folder, records);
    if (this.#bytesOf(folder) >= STAGE_BYTES) await this.#write(folder, null);
  }

  /** Writes what was collected or staged, and the position. After a failure, all of it must be sent again. */
  async #write(folder: string, position: Uint8Array | null): Promise<void> {
    const chunks = this.#batches.get(folder) ?? [];
    this.#batches.delete(folder);
    const writer = this.#writers.get(folder) ?? new EnvWriter(folder, this.#openEnv(folder));
    this.#writers.set(folder, writer);
    await writer.write(chunks, position);
  }
}
