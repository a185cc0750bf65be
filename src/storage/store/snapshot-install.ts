import { assert } from '../../base/assert.ts';
import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../common/errors.ts';
import type { BackendInstall, Done } from './backend.ts';
import { SnapshotDecoder } from './snapshot-format.ts';
import type { Position, StoreInstall } from './store.ts';

export interface InstallEvents {
  /** Switches to the staged state. */
  onCommit(staged: BackendInstall): void;
  /** Called when the install is committed or aborted. */
  onEnd(): void;
}

/** Validates the chunks of a snapshot and passes their entries to the backend for staging. */
export class SnapshotInstall implements StoreInstall {
  readonly #staged: BackendInstall;
  readonly #clock: Clock;
  readonly #events: InstallEvents;
  readonly #decoder: SnapshotDecoder;
  #state: 'receiving' | 'busy' | 'finished' | 'ended' = 'receiving';

  constructor(staged: BackendInstall, position: Position, clock: Clock, events: InstallEvents) {
    this.#staged = staged;
    this.#clock = clock;
    this.#events = events;
    this.#decoder = new SnapshotDecoder(position);
  }

  write(chunk: Uint8Array, done: Done): void {
    assert(this.#state === 'receiving', 'a chunk is written only after the previous one is done');
    this.#state = 'busy';
    const chunks = this.#decoder.push(chunk);
    this.#writeNext(chunks, 0, done);
  }

  finish(done: Done): void {
    assert(this.#state === 'receiving', 'a snapshot is finished once, after its last chunk is done');
    this.#state = 'busy';
    if (!this.#decoder.complete) {
      this.#later(done, new KvraftError('PROTOCOL', 'the snapshot is incomplete', { retryable: true }));
      return;
    }
    this.#staged.finish((error) => {
      if (this.#state !== 'busy') return;
      if (error === null) this.#state = 'finished';
      done(error);
    });
  }

  commit(): void {
    assert(this.#state === 'finished', 'only a complete snapshot replaces the state');
    this.#state = 'ended';
    this.#events.onEnd();
    this.#events.onCommit(this.#staged);
  }

  abort(): void {
    if (this.#state === 'ended') return;
    this.#state = 'ended';
    this.#events.onEnd();
    this.#staged.abort();
  }

  #writeNext(chunks: readonly Uint8Array<ArrayBuffer>[], next: number, done: Done): void {
    const chunk = chunks[next];
    if (chunk === undefined) return this.#later(done, null);
    this.#staged.write(chunk, (error) => {
      if (this.#state !== 'busy') return;
      if (error === null) return this.#writeNext(chunks, next + 1, done);
      done(error);
    });
  }

  #later(done: Done, error: Error | null): void {
    this.#clock.defer(() => {
      if (this.#state !== 'busy') return;
      if (error === null) this.#state = 'receiving';
      done(error);
    });
  }
}
