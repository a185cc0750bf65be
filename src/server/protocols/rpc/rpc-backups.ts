import { KvraftError } from '../../../base/errors.ts';
import { limits } from '../../../base/limits.ts';
import { clientFeature } from '../../../api/rpc/rpc-handshake.ts';
import { encodeReply } from '../../../api/rpc/rpc-replies.ts';
import type { RpcCall, RpcExecutionHost } from './rpc-call.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { KvService, StateBackup } from '../../service/kv-service.ts';

/** A pending request for a block. */
interface Next {
  readonly call: RpcCall;
  readonly backup: number;
}

/**
 * The backup that a connection is reading, at most one at a time. A block is built only when the client has
 * read the earlier ones, so a slow client costs no memory.
 */
export class RpcBackups {
  readonly #service: KvService;
  readonly #principal: Principal;
  readonly #host: RpcExecutionHost;
  /** The open backup, identified by its request id. `backup` is null until the state is available. */
  #open: { readonly id: number; readonly backup: StateBackup | null } | null = null;
  #waiting: Next[] = [];

  constructor(service: KvService, host: RpcExecutionHost, principal: Principal) {
    this.#service = service;
    this.#principal = principal;
    this.#host = host;
  }

  start(call: RpcCall, stale: boolean): void {
    if (this.#open !== null)
      return call.fail(new KvraftError('OVERLOADED', 'this connection already has a backup in progress'));
    this.#open = { id: call.id, backup: null };
    this.#service.backup(this.#principal, stale, call.deadlineMs, (backup) => this.#opened(call, backup));
  }

  next(call: RpcCall, backup: number): void {
    const request = { type: 'admin', action: 'backup', isStep: true } as const;
    this.#service.authorize(this.#principal, request, call.deadlineMs, (refusal) => {
      if (refusal !== null) return call.fail(refusal);
      this.#waiting.push({ call, backup });
      this.onCapacity();
    });
  }

  onCapacity(): void {
    while (this.#waiting.length > 0 && this.#host.hasCapacity()) {
      const next = this.#waiting.shift();
      if (next !== undefined) this.#answer(next);
    }
  }

  /** Closes the backup with this id, if it is open. */
  close(id: number): void {
    if (this.#open?.id !== id) return;
    this.#open.backup?.close();
    this.#open = null;
  }

  stop(): void {
    if (this.#open !== null) this.close(this.#open.id);
    for (const { call } of this.#waiting.splice(0)) call.fail(ended());
  }

  #opened(call: RpcCall, backup: StateBackup | KvraftError): void {
    if (this.#open?.id !== call.id) {
      if (!(backup instanceof KvraftError)) backup.close();
      return call.fail(new KvraftError('ABORTED', 'the client cancelled the backup'));
    }
    if (backup instanceof KvraftError) {
      this.#open = null;
      return call.fail(backup);
    }
    this.#open = { id: call.id, backup };
    const { wallTimeMs: _wallTimeMs, ...olderFacts } = backup.facts;
    const facts = this.#host.canRead(clientFeature.backupTime) ? backup.facts : olderFacts;
    call.answer(encodeReply.backup(call.id, { backup: call.id, ...facts }));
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
      // Not retryable, because the backup's state has been released.
      call.fail(new KvraftError(error.code, error.message, { cause: error }));
    }
  }
}

const ended = (): KvraftError =>
  new KvraftError('SNAPSHOT_EXPIRED', 'the snapshot for this backup has expired: start the backup again');
