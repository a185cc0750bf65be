import { assert } from '../../../base/assert.ts';
import { messageOf } from '../../../common/errors.ts';
import type { FailureLog } from '../../../common/failure-log.ts';
import { bytesText } from '../../../common/input/parse-bytes.ts';
import type { MemberId, SnapshotMeta } from '../../raft/types.ts';
import type { SnapshotAck, SnapshotChunk } from '../../net/transport.ts';
import { isDiskFull } from '../../../storage/store/backend.ts';
import type { Store, StoreInstall } from '../../../storage/store/store.ts';
import type { ClusterRelease } from '../members/cluster-release.ts';
import { decodeConf, needsOf, timelineIn } from '../members/membership.ts';
import type { Timeline } from '../members/timeline.ts';

/** The number of out-of-order chunks that are buffered. This exceeds the sender's window. */
const EARLY_CHUNKS_MAX = 16;
/** The announced size is an estimate, so only this many snapshots in a row are refused because of it. */
const REFUSALS_MAX = 3;

interface Transfer {
  readonly from: MemberId;
  readonly id: number;
  readonly meta: SnapshotMeta;
  readonly install: StoreInstall;
  /** The sequence number of the next chunk to write. */
  next: number;
  /**
   * True while a chunk is being written or the snapshot is being synced. Chunks that arrive meanwhile wait in `early`.
   */
  busy: boolean;
  /** The buffered chunks, by `seq`. */
  readonly early: Map<number, SnapshotChunk>;
  staged: boolean;
}

export interface SnapshotReceiverOptions {
  readonly store: Store;
  readonly logger: FailureLog;
  readonly release: Pick<ClusterRelease, 'need'>;
  /** Whether a snapshot from a leader with this timeline is allowed to replace the state. */
  readonly accepts: (from: MemberId, timeline: Timeline) => boolean;
  readonly ack: (to: MemberId, ack: SnapshotAck) => void;
  /** Called when the whole snapshot is staged and synced. The core then decides whether to install it. */
  readonly onStaged: (from: MemberId, meta: SnapshotMeta) => void;
}

/** Stages the snapshot that a leader streams to this server. A newer transfer replaces the one in progress. */
export class SnapshotReceiver {
  /** Called when a snapshot has not fitted on the disk. */
  onLackOfSpace: () => void = () => undefined;
  readonly #options: SnapshotReceiverOptions;
  #transfer: Transfer | null = null;
  /** The index of the last snapshot that did not fit. */
  #unfitIndex = 0;
  /** It is 0 from the start of a transfer until a snapshot is installed, because an aborted one frees its space only gradually. */
  #refusalsLeft = REFUSALS_MAX;

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
  }

  get isActive(): boolean {
    return this.#transfer !== null;
  }

  /** True from when a snapshot did not fit on the disk until this server has caught up with it. */
  get lacksSpace(): boolean {
    return this.#options.store.position.index < this.#unfitIndex;
  }

  /** Handles a chunk from the leader of the current term. */
  onChunk(from: MemberId, chunk: SnapshotChunk): void {
    if (this.#transfer?.from !== from || this.#transfer.id !== chunk.transfer) {
      // Ignore a late chunk of a transfer that the sender has abandoned.
      if (this.#transfer?.from === from && chunk.transfer < this.#transfer.id) return;
      if (chunk.seq !== 0) return this.#fail(from, chunk.transfer);
      if (!this.#begin(from, chunk)) return;
    }
    const transfer = this.#transfer;
    assert(transfer !== null, 'a transfer is in progress');
    // Also answer a repeat of the chunk that is being written, or the sender would give up on a slow disk.
    const isRepeat = chunk.seq < transfer.next + (transfer.busy ? 1 : 0);
    if (transfer.staged || isRepeat) return this.#ack(transfer);
    if (chunk.seq < transfer.next + EARLY_CHUNKS_MAX) transfer.early.set(chunk.seq, chunk);
    this.#takeNext(transfer);
  }

  #takeNext(transfer: Transfer): void {
    const chunk = transfer.early.get(transfer.next);
    if (transfer.busy || chunk === undefined) return;
    transfer.early.delete(chunk.seq);
    transfer.busy = true;
    if (chunk.last) {
      transfer.install.finish((error) => this.#finished(transfer, error));
      return;
    }
    try {
      transfer.install.write(chunk.data, (error) => this.#written(transfer, error));
    } catch (error) {
      this.#abort(transfer, messageOf(error));
    }
  }

  /** Hands over the staged snapshot at `index`, which the core has accepted. */
  take(index: number): StoreInstall {
    const transfer = this.#transfer;
    assert(
      transfer !== null && transfer.staged && transfer.meta.index === index,
      'the accepted snapshot is staged',
    );
    this.#transfer = null;
    this.#refusalsLeft = REFUSALS_MAX;
    return transfer.install;
  }

  /** Discards the snapshot that is staged or in transfer. */
  abort(): void {
    if (this.#transfer !== null) this.#abort(this.#transfer, null);
  }

  #begin(from: MemberId, chunk: SnapshotChunk): boolean {
    this.abort();
    try {
      const meta: SnapshotMeta = {
        index: chunk.index,
        term: chunk.indexTerm,
        stampMs: chunk.stampMs,
        confState: decodeConf(chunk.conf),
      };
      const timeline = timelineIn(chunk.conf);
      if (timeline !== null && !this.#options.accepts(from, timeline)) return false;
      this.#options.release.need(needsOf(chunk.conf));
      this.#checkSize(chunk);
      const install = this.#options.store.beginInstall(meta);
      this.#transfer = {
        from,
        id: chunk.transfer,
        meta,
        install,
        next: 0,
        busy: false,
        early: new Map(),
        staged: false,
      };
      this.#options.logger.info({ from, index: meta.index }, 'receiving a snapshot');
      return true;
    } catch (error) {
      this.#options.logger.failed('snapshot-receive', 'cannot receive a snapshot', {
        from,
        error: messageOf(error),
      });
      this.#fail(from, chunk.transfer);
      this.#checkSpace(error, chunk.index);
      return false;
    }
  }

  /** Throws `ENOSPC` if the snapshot cannot fit. */
  #checkSize({ diskBytes }: SnapshotChunk): void {
    if (diskBytes === undefined) return;
    const freeBytes = Math.max(0, this.#options.store.files.freeBytes?.() ?? Infinity);
    if (diskBytes <= freeBytes || this.#refusalsLeft === 0) {
      this.#refusalsLeft = 0;
      return;
    }
    this.#refusalsLeft--;
    const message = `it needs at least ${bytesText(diskBytes)}, and the disk has ${bytesText(freeBytes)} free`;
    throw Object.assign(new Error(message), { code: 'ENOSPC' });
  }

  #written(transfer: Transfer, error: Error | null): void {
    if (this.#transfer !== transfer) return;
    if (error !== null) return this.#notStored(transfer, error);
    transfer.busy = false;
    transfer.next++;
    this.#ack(transfer);
    this.#takeNext(transfer);
  }

  #finished(transfer: Transfer, error: Error | null): void {
    if (this.#transfer !== transfer) return;
    if (error !== null) return this.#notStored(transfer, error);
    transfer.busy = false;
    transfer.staged = true;
    transfer.next++;
    this.#ack(transfer);
    this.#options.logger.succeeded('snapshot-receive');
    this.#options.onStaged(transfer.from, transfer.meta);
  }

  #notStored(transfer: Transfer, error: Error): void {
    this.#abort(transfer, error.message);
    this.#checkSpace(error, transfer.meta.index);
  }

  #checkSpace(error: unknown, index: number): void {
    if (!isDiskFull(error)) return;
    this.#unfitIndex = index;
    this.onLackOfSpace();
  }

  #abort(transfer: Transfer, reason: string | null): void {
    this.#transfer = null;
    transfer.install.abort();
    if (reason !== null)
      this.#options.logger.failed('snapshot-receive', `aborted an incoming snapshot: ${reason}`, {
        from: transfer.from,
        reason,
      });
    this.#fail(transfer.from, transfer.id);
  }

  #ack(transfer: Transfer): void {
    this.#options.ack(transfer.from, {
      type: 'SnapshotAck',
      transfer: transfer.id,
      next: transfer.next,
      failed: false,
    });
  }

  #fail(to: MemberId, transfer: number): void {
    this.#options.ack(to, { type: 'SnapshotAck', transfer, next: 0, failed: true });
  }
}
