/** Sizes are this factor apart, so that most retired files have the size of the next segment and can be reused. */
const STEP = 4;
/** The size of a quiet log's segments, and the smallest size on a full disk: a share of the largest size, and a minimum. */
const QUIET = { share: STEP ** -2, bytesMin: 64 * 1024 };
const SMALLEST = { share: STEP ** -4, bytesMin: 4 * 1024 };
/** Segments grow if half of one is written within the first time, and shrink if that takes longer than the second. */
const GROW_WITHIN_MS = 2_000;
const SHRINK_AFTER_MS = 120_000;

/** Chooses the size of new segments from the write rate and the disk space (docs/adr/0067-sizes-follow-the-disk.md). */
export class SegmentSizes {
  readonly bytesMin: number;
  readonly #quietBytes: number;
  readonly #bytesMax: number;
  /** The size that suits the write rate, and the largest size that the disk allows. */
  #wantedBytes: number;
  #allowedBytes: number;
  /** The bytes written since `#sinceMs`. */
  #writtenBytes = 0;
  #sinceMs: number;

  /** A restarted log continues with the size of its last segment, `lastBytes`. */
  constructor(bytesMax: number, lastBytes: number, nowMs: number) {
    const sizeOf = ({ share, bytesMin }: typeof QUIET): number =>
      Math.min(bytesMax, Math.max(bytesMin, Math.floor(share * bytesMax)));
    this.#quietBytes = sizeOf(QUIET);
    this.bytesMin = sizeOf(SMALLEST);
    this.#bytesMax = bytesMax;
    this.#allowedBytes = bytesMax;
    this.#wantedBytes = Math.max(this.#quietBytes, this.#largestWithin(lastBytes));
    this.#sinceMs = nowMs;
  }

  get bytes(): number {
    return Math.min(this.#wantedBytes, this.#allowedBytes);
  }

  /** Counts the bytes of a write. Call this periodically too, so that an idle log is noticed. */
  wrote(bytes: number, nowMs: number): void {
    const elapsedMs = nowMs - this.#sinceMs;
    this.#writtenBytes += bytes;
    if (this.#writtenBytes < this.bytes / 2) {
      if (elapsedMs < SHRINK_AFTER_MS) return;
      this.#wantedBytes = Math.max(this.#quietBytes, this.#largestWithin(this.bytes - 1));
    } else if (elapsedMs <= GROW_WITHIN_MS) {
      this.#wantedBytes = Math.max(this.#wantedBytes, this.#largestWithin(STEP * (this.bytes + 1)));
    }
    this.#writtenBytes = 0;
    this.#sinceMs = nowMs;
  }

  /** The size may stay at up to twice the limit, so that a limit which wavers does not replace files again and again. */
  limit(bytesMax: number): void {
    const allowed = Math.min(this.#allowedBytes, this.#largestWithin(2 * bytesMax));
    this.#allowedBytes = Math.max(allowed, this.#largestWithin(bytesMax));
  }

  #largestWithin(limitBytes: number): number {
    let bytes = this.#bytesMax;
    while (bytes > limitBytes && bytes > this.bytesMin) bytes = Math.floor(bytes / STEP);
    return Math.max(bytes, this.bytesMin);
  }
}
