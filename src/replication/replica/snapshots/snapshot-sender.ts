import { messageOf } from '../../../common/errors.ts';
import type { MemberId } from '../../raft/types.ts';
import type { SnapshotAck, SnapshotChunk } from '../../net/transport.ts';
import type { StoreSnapshot } from '../../../storage/store/store.ts';

/**
 * The maximum number of unacknowledged chunks. This bounds the buffered data, so that other messages are not delayed.
 */
const WINDOW_CHUNKS = 4;
const RESEND_AFTER_MS = 1_000;
const GIVE_UP_AFTER_MS = 30_000;
/** The same for a follower that responds, but whose disk stores nothing. */
const STALLED_MS_MAX = 180_000;

const doubled = (ms: number): number => Math.min(Math.max(RESEND_AFTER_MS, 2 * ms), GIVE_UP_AFTER_MS / 2);

export interface SnapshotSenderOptions {
  readonly to: MemberId;
  readonly transfer: number;
  readonly term: number;
  readonly snapshot: StoreSnapshot;
  /** The encoded membership configuration at the snapshot's index. */
  readonly conf: Uint8Array;
  /** See `SnapshotChunk.diskBytes`. */
  readonly diskBytes?: number | undefined;
  readonly nowMs: number;
  readonly send: (chunk: SnapshotChunk) => void;
  /** Called once when the transfer ends. `error` is null if the follower has staged the whole snapshot. */
  readonly onEnd: (error: string | null, sentBytes: number) => void;
}

/**
 * Streams one snapshot to one follower with a sliding window. Lost chunks are retransmitted, and the transfer
 * fails if the follower stays silent.
 */
export class SnapshotSender {
  readonly #options: SnapshotSenderOptions;
  /** The chunks sent but not yet acknowledged, in order. */
  #unacked: SnapshotChunk[] = [];
  #nextSeq = 0;
  #exhausted = false;
  /** When the last acknowledgement arrived. */
  #heardMs: number;
  /** When a new chunk was last acknowledged. */
  #advancedMs: number;
  #sentMs: number;
  /** The whole window is repeated only once after progress. More could fill a slow link for minutes. */
  #resendChunks = 1;
  #resendAfterMs = RESEND_AFTER_MS;
  #ended = false;
  #sentBytes = 0;

  constructor(options: SnapshotSenderOptions) {
    this.#options = options;
    this.#heardMs = options.nowMs;
    this.#advancedMs = options.nowMs;
    this.#sentMs = options.nowMs;
    this.#fill();
  }

  get to(): MemberId {
    return this.#options.to;
  }

  /** The index of the snapshot. The log after it must not be compacted. */
  get index(): number {
    return this.#options.snapshot.position.index;
  }

  /** The bytes sent so far, without retransmissions. */
  get bytes(): number {
    return this.#sentBytes;
  }

  onAck(ack: SnapshotAck, nowMs: number): void {
    if (ack.transfer !== this.#options.transfer || this.#ended) return;
    if (ack.failed) return this.stop('the follower aborted the snapshot');
    this.#heardMs = nowMs;
    this.#sentMs = nowMs;
    if (ack.next <= (this.#unacked[0]?.seq ?? 0)) return;
    // Adapt the timeout: a slow link takes seconds per chunk, and retransmissions would only delay the
    // following chunks.
    this.#resendAfterMs = doubled(nowMs - this.#advancedMs);
    this.#advancedMs = nowMs;
    this.#resendChunks = WINDOW_CHUNKS;
    this.#unacked = this.#unacked.filter((chunk) => chunk.seq >= ack.next);
    this.#fill();
    if (this.#exhausted && this.#unacked.length === 0) this.stop(null);
  }

  tick(nowMs: number): void {
    if (this.#ended) return;
    if (nowMs - this.#heardMs > GIVE_UP_AFTER_MS) return this.stop('the follower is not responding');
    if (nowMs - this.#advancedMs > STALLED_MS_MAX) return this.stop("the follower's disk makes no progress");
    if (nowMs - this.#sentMs < this.#resendAfterMs) return;
    this.#sentMs = nowMs;
    for (const chunk of this.#unacked.slice(0, this.#resendChunks)) this.#options.send(chunk);
    this.#resendAfterMs = doubled(this.#resendAfterMs);
    this.#resendChunks = 1;
  }

  stop(error: string | null): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#options.snapshot.close();
    this.#options.onEnd(error, this.#sentBytes);
  }

  #fill(): void {
    const { transfer, term, conf, snapshot, diskBytes } = this.#options;
    const { index, term: indexTerm, stampMs } = snapshot.position;
    while (!this.#exhausted && !this.#ended && this.#unacked.length < WINDOW_CHUNKS) {
      let data: Uint8Array | null;
      try {
        data = snapshot.next();
      } catch (error) {
        return this.stop(messageOf(error));
      }
      this.#exhausted = data === null;
      const chunk: SnapshotChunk = {
        type: 'SnapshotChunk',
        transfer,
        seq: this.#nextSeq++,
        term,
        index,
        indexTerm,
        stampMs,
        conf,
        data: data ?? new Uint8Array(0),
        last: data === null,
        ...(this.#nextSeq === 1 && diskBytes !== undefined && { diskBytes }),
      };
      this.#unacked.push(chunk);
      this.#sentBytes += chunk.data.length;
      this.#options.send(chunk);
    }
  }
}
