import assert from 'node:assert/strict';
import { EventEmitter } from 'node:events';
import fs from 'node:fs';
import { createPrng } from '#dist/base/prng.js';
import type { Trial } from '../../verification/fault-injection.ts';
import { openLmdbStore } from '#dist/storage/store/lmdb-backend.js';
import { openEnv, type Env } from '#dist/storage/store/lmdb-env.js';
import type { WriterNotice, WriterRequest } from '#dist/storage/store/lmdb-messages.js';
import { LmdbWriteQueue } from '#dist/storage/store/lmdb-write-queue.js';
import { at, bytes, contents } from './store.ts';
import type { Store } from '#dist/storage/store/store.js';

/** Runs the writer thread's code in this thread. Each request and each transaction is a step; a failed request kills the thread. */
class LocalWriterThread extends EventEmitter {
  readonly #trial: Trial;
  readonly #queue: LmdbWriteQueue;
  readonly #inbox: (WriterNotice | WriterRequest)[] = [];
  #isDead = false;
  hasExited = false;

  constructor(trial: Trial) {
    super();
    this.#trial = trial;
    const port = {
      postMessage: (answer: object) => trial.clock.defer(() => this.#isDead || this.emit('message', answer)),
      close: () => trial.clock.defer(() => this.#exit()),
    };
    this.#queue = new LmdbWriteQueue(port, (directory) => this.#openEnv(directory));
  }

  ref(): void {}

  unref(): void {}

  postMessage(message: WriterNotice | WriterRequest): void {
    if (!this.#isDead && this.#inbox.push(message) === 1) this.#deliver();
  }

  #deliver(): void {
    const [message] = this.#inbox;
    if (message === undefined) return;
    const receive = (): void => {
      this.#queue.receive(message);
      this.#inbox.shift();
      if (message.type !== 'stop') this.#deliver();
    };
    const die = (): void => {
      this.#isDead = true;
      this.#queue.receive({ type: 'stop' });
    };
    this.#trial.step(`thread ${message.type}`, (finish) => setImmediate(finish, receive), die);
  }

  #exit(): void {
    if (this.#isDead) this.emit('error', new Error('injected'));
    this.hasExited = true;
    this.emit('exit', this.#isDead ? 1 : 0);
  }

  #openEnv(directory: string): Env {
    const env = openEnv(directory, false);
    const [batch, put] = [env.batch.bind(env), env.put.bind(env)];
    const keys = new Set<string>();
    return Object.assign(env, {
      batch: (fill: () => void) => {
        keys.clear();
        return this.#trial.promisedStep(`transaction ${this.#trial.pathOf(directory)}`, () => batch(fill));
      },
      put: (key: string, value: Uint8Array) => {
        if (keys.has(key)) this.#trial.violate(new Error('the entries of a failed attempt stayed in memory'));
        keys.add(key);
        return put(key, value);
      },
    });
  }
}

/** Whether the injected fault looks like a bad sector in LMDB's file, which is damage. */
export const hasBadSector = ({ failedCode, failedStep }: Trial): boolean =>
  failedCode === 'EIO' && /^readSync .*data\.mdb/.test(failedStep ?? '');

/** The expected contents of a store. */
export interface State {
  readonly index: number;
  readonly entries: Readonly<Record<string, string>>;
  readonly files: Readonly<Record<string, string>>;
}

/** An LMDB store in a fault trial, with the errors that it has reported. */
export class StoreUnderTest {
  readonly store: Store;
  readonly fatalErrors: Error[] = [];
  isClosing = false;
  readonly #trial: Trial;
  readonly #name: string;
  readonly #threads: LocalWriterThread[] = [];
  readonly #closeResults: (Error | null)[] = [];

  constructor(trial: Trial, name: string) {
    this.#trial = trial;
    this.#name = name;
    const options = { clock: trial.clock, prng: createPrng(1), checkpointIntervalMs: Infinity };
    this.store = openLmdbStore(`${trial.folder}/${name}`, options, () => {
      const thread = new LocalWriterThread(trial);
      this.#threads.push(thread);
      return thread;
    });
    // Close the store on a fatal error, as an embedded server does.
    this.store.onFatal = (error) => {
      this.fatalErrors.push(error);
      this.close();
    };
  }

  /** Starts a checkpoint of these entries. */
  checkpoint({ index, entries }: State): void {
    for (const [key, value] of Object.entries(entries)) this.store.put(key, bytes(value));
    this.store.advance(at(index));
    this.store.setLogDurable(index);
    this.store.checkpoint();
  }

  /** Makes this the durable state of an empty store. Returns a function that appends to its files. */
  async populate(state: State): Promise<(name: string, text: string) => void> {
    const files = new Map(Object.keys(state.files).map((name) => [name, this.store.files.open(name, 0)]));
    const append = (name: string, text: string): void => files.get(name)?.append(bytes(text));
    for (const [name, text] of Object.entries(state.files)) append(name, text);
    this.checkpoint(state);
    await this.#trial.until(() => this.store.durablePosition.index === state.index);
    return append;
  }

  close(): void {
    if (this.isClosing) return;
    this.isClosing = true;
    this.store.close((error) => this.#closeResults.push(error));
  }

  async closed(): Promise<void> {
    this.close();
    await this.#trial.until(() => this.#closeResults.length > 0);
  }

  /** Asserts a clean shutdown, and that a restart finds exactly one of the states. Returns the index of that state. */
  async verify(states: readonly State[]): Promise<number> {
    const { folder: directory, failedStep } = this.#trial;
    const names = (): string => fs.readdirSync(`${directory}/${this.#name}`).sort().join();
    // A failed removal, or a dead thread, leaves a directory until the next start.
    if (this.fatalErrors.length === 0 && !failedStep?.startsWith('rmSync'))
      assert.match(names(), /^CURRENT,state-\d+$/);
    const reopened = new StoreUnderTest(this.#trial, this.#name);
    const { store } = reopened;
    assert.match(names(), /^CURRENT,state-\d+$/);
    const state = states.find(({ index }) => index === store.position.index);
    assert.ok(
      state !== undefined && state.index >= this.store.durablePosition.index,
      'no durable state is lost',
    );
    assert.deepEqual(Object.fromEntries(contents(store)), state.entries);
    for (const [name, text] of Object.entries(state.files)) {
      const content = store.files.open(name, text.length)?.read(0, text.length);
      assert.ok(
        content !== undefined && Buffer.compare(content, bytes(text)) === 0,
        `the file ${name} is intact`,
      );
    }
    await reopened.closed();
    assert.deepEqual(this.#closeResults, [null], 'the close calls back once');
    assert.ok(
      this.#threads.every(({ hasExited }) => hasExited),
      'no thread is left',
    );
    return state.index;
  }
}
