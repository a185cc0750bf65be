import type { Clock } from '../base/clock.ts';
import type { Fields } from '../common/fields.ts';
import { parseReply, type RpcBackup, type RpcSnapshot } from '../api/rpc/rpc-replies.ts';
import type { RpcRequest } from '../api/rpc/rpc-requests.ts';
import type { CallDone } from './calls.ts';
import type { ClientCore } from './core.ts';
import type { Link } from './link.ts';
import type { CallOutcome } from './pending-call.ts';

/** The number of blocks to prefetch, so that neither side waits for the other. */
const AHEAD = 4;

/** The value is null after the last block. */
export type BlockOutcome = CallOutcome<Uint8Array | null>;

/** A requested block, with its outcome if it has arrived, or the callback that is waiting for it. */
interface Asked {
  outcome: BlockOutcome | null;
  done: ((outcome: BlockOutcome) => void) | null;
}

/**
 * Reads a backup from the connected server. That server pins the snapshot, so the backup cannot resume
 * elsewhere. Each callback is called once, and asynchronously unless the block has already arrived.
 */
export class BackupReader {
  readonly #core: ClientCore;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #asked: Asked[] = [];
  #held: { readonly link: Link; readonly backup: number } | null = null;

  /** `timeoutMs` applies to each response. */
  constructor(core: ClientCore, clock: Clock, timeoutMs: number) {
    this.#core = core;
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
  }

  /** Starts a backup that includes all acknowledged writes or, with `stale`, the server's local state. */
  open(stale: boolean, done: (outcome: CallOutcome<RpcBackup>) => void): void {
    this.#open({ type: 'backup', stale }, parseReply.backup, done);
  }

  /** Starts the snapshot of a continuous backup. */
  openSnapshot(done: (outcome: CallOutcome<RpcSnapshot>) => void): void {
    this.#open({ type: 'backup-snapshot' }, parseReply.snapshot, done);
  }

  #open<T extends { readonly backup: number }>(
    request: RpcRequest,
    parse: (fields: Fields) => T,
    done: (outcome: CallOutcome<T>) => void,
  ): void {
    this.#ask(request, parse, null, (outcome, on) => {
      if (outcome.ok && on !== null) {
        on.hold();
        this.#held = { link: on, backup: outcome.value.backup };
        while (this.#asked.length < AHEAD) this.#askNext();
      }
      done(outcome);
    });
  }

  /** Gets the next block. Call this only after the previous block has been delivered. */
  next(done: (outcome: BlockOutcome) => void): void {
    const [asked] = this.#asked;
    if (asked === undefined) return done({ ok: true, value: null });
    if (asked.outcome === null) asked.done = done;
    else this.#giveOut(asked.outcome, done);
  }

  /** Releases the snapshot on the server. */
  close(): void {
    const held = this.#held;
    if (held === null) return;
    this.#held = null;
    held.link.send({ type: 'backup-close', backup: held.backup }, parseReply.done, () => undefined);
    held.link.release();
  }

  #askNext(): void {
    if (this.#held === null) return;
    const { link, backup } = this.#held;
    const asked: Asked = { outcome: null, done: null };
    this.#asked.push(asked);
    this.#ask({ type: 'backup-next', backup }, parseReply.backupBlock, link, (outcome) => {
      asked.outcome = outcome;
      if (asked.done !== null) this.#giveOut(outcome, asked.done);
    });
  }

  /** Delivers the first block in the queue. Responses arrive in request order. */
  #giveOut(outcome: BlockOutcome, done: (outcome: BlockOutcome) => void): void {
    this.#asked.shift();
    if (outcome.ok && outcome.value !== null) this.#askNext();
    else {
      // Discard the requests that were prefetched past the end.
      this.#asked.length = 0;
      this.close();
    }
    done(outcome);
  }

  #ask<T>(request: RpcRequest, parse: (fields: Fields) => T, only: Link | null, done: CallDone<T>): void {
    const deadlineMs = this.#clock.monotonicMs() + this.#timeoutMs;
    this.#core.call({ request, parse, deadlineMs, waits: false, only }, done);
  }
}
