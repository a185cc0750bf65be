import { KvraftError } from '../../base/errors.ts';
import { limits } from '../../base/limits.ts';
import { StateBackup } from '../../kv/backup.ts';
import type { HoldOutcome, StateHolder } from '../../replica/replicator.ts';
import { encodeReply } from './wire/rpc-replies.ts';
import type { RpcCall, RpcExecutionHost } from './rpc-call.ts';

/** A block that is asked for. */
interface Next {
  readonly call: RpcCall;
  readonly backup: number;
}

/**
 * The backup that one connection reads: one at a time. A block is made when its client has taken those before, so a slow one costs the
 * server no memory.
 */
export class RpcBackups {
  readonly #backend: StateHolder;
  readonly #host: RpcExecutionHost;
  /** By the id of its request; null while the state is not there yet. */
  #open: { readonly id: number; readonly backup: StateBackup | null } | null = null;
  #waiting: Next[] = [];

  constructor({ backend }: { readonly backend: StateHolder }, host: RpcExecutionHost) {
    this.#backend = backend;
    this.#host = host;
  }

  start(call: RpcCall, stale: boolean): void {
    if (this.#open !== null)
      return call.fail(new KvraftError('OVERLOADED', 'this connection reads a backup already'));
    this.#open = { id: call.id, backup: null };
    this.#backend.holdState(stale, call.deadlineMs, (outcome) => this.#opened(call, outcome));
  }

  next(call: RpcCall, backup: number): void {
    this.#waiting.push({ call, backup });
    this.onCapacity();
  }

  onCapacity(): void {
    while (this.#waiting.length > 0 && this.#host.hasCapacity()) {
      const next = this.#waiting.shift();
      if (next !== undefined) this.#answer(next);
    }
  }

  /** The client does not want it any more. */
  close(id: number): void {
    if (this.#open?.id !== id) return;
    this.#open.backup?.close();
    this.#open = null;
  }

  stop(): void {
    if (this.#open !== null) this.close(this.#open.id);
    for (const { call } of this.#waiting.splice(0)) call.fail(ended());
  }

  #opened(call: RpcCall, outcome: HoldOutcome): void {
    if (this.#open?.id !== call.id) {
      if (outcome.ok) outcome.state.close();
      return call.fail(new KvraftError('ABORTED', 'the client does not want the backup any more'));
    }
    if (!outcome.ok) {
      this.#open = null;
      return call.fail(outcome.error);
    }
    try {
      const backup = new StateBackup(outcome.state);
      this.#open = { id: call.id, backup };
      call.answer(encodeReply.backup(call.id, { backup: call.id, ...backup.facts }));
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      outcome.state.close();
      this.#open = null;
      // Not to be asked for again: it may take for ever.
      call.fail(new KvraftError(error.code, error.message, { cause: error }));
    }
  }

  #answer({ call, backup: id }: Next): void {
    const backup = this.#open?.id === id ? this.#open.backup : null;
    if (backup === null) return call.fail(ended());
    try {
      const block = backup.next(limits.snapshotChunkBytes);
      if (block === null) this.close(id);
      call.answer(encodeReply.backupBlock(call.id, block));
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      this.close(id);
      // Not to be asked for again here: the state is gone.
      call.fail(new KvraftError(error.code, error.message, { cause: error }));
    }
  }
}

const ended = (): KvraftError =>
  new KvraftError('SNAPSHOT_EXPIRED', 'the state that this backup reads is not held any more: begin anew');
