import { crc32 } from 'node:zlib';
import { assert } from '../../base/assert.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { givenBytes } from '../../client/input.ts';
import type { StateMachine as Replicated } from '../../common/state-machine.ts';
import { namespaces, type StateKey, type StateStorage } from '../../storage/store/store.ts';
import { decodeCommand, EXPIRE } from './command.ts';
import { Executed, type SavedWindow } from './executed.ts';
import type { Context, StateMachine } from './state-machine.ts';

/** A key-value server uses the same key, so that neither mistakes the other's data directory for an empty one. */
const HEADER_KEY: StateKey = `${namespaces.machine}header`;
const chunkKey = (chunk: number): StateKey =>
  `${namespaces.machine}snapshot-${String(chunk).padStart(6, '0')}`;
const FORMAT = 1;

interface Header {
  readonly format: number;
  /** The `Context.number` of the last executed command or expiry. */
  readonly number: number;
  readonly digest: number;
  readonly executed: readonly SavedWindow[];
  /** The number of chunks in the snapshot. */
  readonly pieces: number;
}

/** The outcome of a command. Only the replica that proposed the command receives it. */
export type Execution<Result> =
  | { readonly status: 'executed'; readonly result: Result }
  | { readonly status: 'threw'; readonly error: unknown }
  /** A duplicate. The result was available only when the command was first executed. */
  | { readonly status: 'repeated' }
  | { readonly status: 'outlived' };

/**
 * Adapts the application's state machine to the replica. Executes each command once, and writes the whole
 * in-memory state to storage at each checkpoint.
 */
export class ReplicatedMachine<Result> implements Replicated<Execution<Result>> {
  readonly #storage: StateStorage;
  readonly #machine: StateMachine<Result>;
  readonly #executed = new Executed();
  #number = 0;
  /** A checksum of all commands, including skipped duplicates. */
  #digest = 0;
  #chunkCount = 0;

  constructor(storage: StateStorage, machine: StateMachine<Result>) {
    this.#storage = storage;
    this.#machine = machine;
  }

  apply(bytes: Uint8Array, stampMs: number): Execution<Result> {
    const command = decodeCommand(bytes);
    this.#digest = crc32(bytes, this.#digest);
    if (command === 'expire') {
      call('expire', () => this.#machine.expire?.(this.#context(stampMs)));
      return { status: 'executed', result: undefined as Result };
    }
    const verdict = this.#executed.admit(command);
    return verdict === 'new' ? this.#execute(command.data, stampMs) : { status: verdict };
  }

  save(): boolean {
    const given = call('snapshot', () => this.#machine.snapshot());
    const snapshot = givenBytes(given, 'a snapshot');
    const before = this.#chunkCount;
    this.#chunkCount = Math.ceil(snapshot.length / limits.snapshotChunkBytes);
    for (let chunk = 0; chunk < this.#chunkCount; chunk++) {
      const start = chunk * limits.snapshotChunkBytes;
      this.#storage.put(chunkKey(chunk), snapshot.subarray(start, start + limits.snapshotChunkBytes));
    }
    for (let chunk = this.#chunkCount; chunk < before; chunk++) this.#storage.delete(chunkKey(chunk));
    const header: Header = {
      format: FORMAT,
      number: this.#number,
      digest: this.#digest,
      executed: this.#executed.save(),
      pieces: this.#chunkCount,
    };
    this.#storage.put(HEADER_KEY, Buffer.from(JSON.stringify(header), 'utf8'));
    return true;
  }

  /** Restores the saved state. Throws `STORE_DAMAGED` if it is invalid. */
  load(): void {
    const bytes = this.#storage.get(HEADER_KEY);
    if (bytes === undefined) {
      assert(this.#number === 0, 'only a state that was never saved has no header');
      return;
    }
    const { number, digest, executed, pieces } = parseHeader(bytes);
    this.#number = number;
    this.#digest = digest;
    this.#executed.load(executed);
    this.#chunkCount = pieces;
    const snapshot = Buffer.concat(Array.from({ length: pieces }, (_, chunk) => this.#chunk(chunk)));
    call('restore', () => this.#machine.restore(snapshot));
  }

  /** Hashes the executed commands, not the resulting state, which would require a snapshot. */
  stateHash(): string {
    return [this.#number % 2 ** 32, this.#digest].map((part) => part.toString(16).padStart(8, '0')).join('');
  }

  nextDeadlineMs(): number | null {
    const deadlineMs = call('nextDeadlineMs', () => this.#machine.nextDeadlineMs?.());
    return typeof deadlineMs === 'number' && !Number.isNaN(deadlineMs) ? deadlineMs : null;
  }

  deadlineCommand(): Uint8Array {
    return EXPIRE;
  }

  #context(timeMs: number): Context {
    return { number: ++this.#number, timeMs };
  }

  #execute(data: Uint8Array, stampMs: number): Execution<Result> {
    let result: Result;
    try {
      // Pass a copy: the log shares its memory, and the state machine may retain the buffer.
      result = this.#machine.apply(Buffer.from(data), this.#context(stampMs));
    } catch (error) {
      return { status: 'threw', error };
    }
    if (isPromise(result)) {
      const message = 'apply returned a promise: it must be synchronous, or the replicas will diverge';
      throw new KvraftError('INVALID_ARGUMENT', message, { outcome: 'unknown' });
    }
    return { status: 'executed', result };
  }

  #chunk(chunk: number): Uint8Array {
    const bytes = this.#storage.get(chunkKey(chunk));
    if (bytes === undefined) throw damaged(`snapshot chunk ${chunk} is missing`);
    return bytes;
  }
}

/** Also detects promises from another realm, and thenables such as the queries of many database libraries. */
const isPromise = (result: unknown): boolean =>
  typeof (result as { readonly then?: unknown } | null | undefined)?.then === 'function';

/** Runs a state machine method that has no caller to report to, and turns an exception into a fatal error. */
function call<T>(name: string, method: () => T): T {
  try {
    return method();
  } catch (cause) {
    const message = `the state machine's ${name} threw: ${messageOf(cause)}`;
    throw new KvraftError('INTERNAL', message, { outcome: 'unknown', cause });
  }
}

function parseHeader(bytes: Uint8Array): Header {
  let header: Header;
  try {
    header = JSON.parse(Buffer.from(bytes).toString('utf8')) as Header;
  } catch {
    throw damaged('it was not written by a kvraft/raft replica');
  }
  if (header.format !== FORMAT) throw damaged(`it has format ${header.format}, expected ${FORMAT}`);
  return header;
}

const damaged = (what: string): KvraftError =>
  new KvraftError('STORE_DAMAGED', `the stored state cannot be used: ${what}`);
