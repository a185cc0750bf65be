import { KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import { clientFeature } from '../../../api/rpc/rpc-handshake.ts';
import { encodeReply } from '../../../api/rpc/rpc-replies.ts';
import type { RpcRequest } from '../../../api/rpc/rpc-requests.ts';
import type { RpcCall, RpcExecutionHost } from './rpc-call.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { KvService } from '../../service/kv-service.ts';

/** A backup or a snapshot. */
interface Blocks {
  next(blockBytes: number): Uint8Array | null;
  close(): void;
}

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
  #open: { readonly id: number; readonly backup: Blocks | null } | null = null;
  #waiting: Next[] = [];
  #isReadingLog = false;
  /** The user whose reading of the log is already in the audit log. */
  #auditedUserId: number | null = null;

  constructor(service: KvService, host: RpcExecutionHost, principal: Principal) {
    this.#service = service;
    this.#principal = principal;
    this.#host = host;
  }

  start(call: RpcCall, stale: boolean): void {
    if (!this.#reserve(call)) return;
    this.#service.backups.open(this.#principal, stale, call.deadlineMs, (backup) => {
      if (backup instanceof KvraftError) return this.#refused(call, backup);
      const { wallTimeMs: _wallTimeMs, ...olderFacts } = backup.facts;
      const facts = this.#host.canRead(clientFeature.backupTime) ? backup.facts : olderFacts;
      this.#opened(call, backup, encodeReply.backup(call.id, { backup: call.id, ...facts }));
    });
  }

  startSnapshot(call: RpcCall): void {
    if (!this.#reserve(call)) return;
    this.#service.backups.openSnapshot(this.#principal, call.deadlineMs, (snapshot) => {
      if (snapshot instanceof KvraftError) return this.#refused(call, snapshot);
      this.#opened(
        call,
        snapshot.state,
        encodeReply.snapshot(call.id, { backup: call.id, ...snapshot.facts }),
      );
    });
  }

  /** A page is large, so a client gets the next one only when it has read the previous one. */
  readLog(call: RpcCall, { after }: Extract<RpcRequest, { type: 'backup-log' }>): void {
    if (this.#isReadingLog || !this.#host.hasCapacity())
      return call.fail(
        new KvraftError('OVERLOADED', 'this connection is already reading the log', { retryable: true }),
      );
    this.#isReadingLog = true;
    const { userId } = this.#principal;
    const request = { after, isStep: this.#auditedUserId === userId };
    this.#service.backups.readLog(this.#principal, request, call.deadlineMs, (page) => {
      this.#isReadingLog = false;
      if (page instanceof KvraftError) return call.fail(page);
      this.#auditedUserId = userId;
      call.answer(encodeReply.logPage(call.id, page));
    });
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

  /** Fails the call and returns false if a backup is already open. */
  #reserve(call: RpcCall): boolean {
    const isFree = this.#open === null;
    if (isFree) this.#open = { id: call.id, backup: null };
    else call.fail(new KvraftError('OVERLOADED', 'this connection already has a backup in progress'));
    return isFree;
  }

  #refused(call: RpcCall, error: KvraftError): void {
    const isCancelled = this.#open?.id !== call.id;
    this.close(call.id);
    call.fail(isCancelled ? cancelled() : error);
  }

  #opened(call: RpcCall, backup: Blocks, reply: Buffer): void {
    if (this.#open?.id !== call.id) {
      backup.close();
      return call.fail(cancelled());
    }
    this.#open = { id: call.id, backup };
    call.answer(reply);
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

const cancelled = (): KvraftError => new KvraftError('ABORTED', 'the client cancelled the backup');
