/** Lets caches give way when the disks fill before their quotas do. See docs/adr/0074-eviction.md. */
import type { SpaceLevel } from '../../common/state-machine.ts';
import type { Quotas } from '../keys/quotas.ts';

/** A cache keeps this share of the disk, because evicting more would not help much. */
const KEPT_SHARE = 1 / 16;
/** Each step lowers the limit to this share of the largest cache. */
const STEP_SHARE = 15 / 16;
/** A step waits until the files can have shrunk after the last one. The larger they are, the longer that takes. */
const STEP_MS_MIN = 1_000;
const SHRUNK_BYTES_PER_MS = 32 * 1024;
/**
 * On a nearly full disk, the steps stop at this share of the cache, unless they have freed `GAIN_SHARE` of it. The first ones free
 * nothing, because only files with enough garbage are rewritten.
 */
const TRIAL_SHARE = 3 / 4;
const GAIN_SHARE = 1 / 16;

export interface DiskLimitParts {
  readonly quotas: Quotas;
  readonly space: {
    readonly localLevel: SpaceLevel;
    readonly clusterLevel: SpaceLevel;
    readonly usableBytes: number;
    readonly freeBytes: number;
    readonly cacheBytes: number;
  };
}

/**
 * Chooses `Quotas.diskLimit` on the leader. When space becomes short, caches stop growing. While it stays short, the largest one
 * shrinks step by step, as long as that frees space. Once it is ample, the limit ends.
 */
export class DiskLimit {
  readonly #parts: DiskLimitParts;
  /** The log time of the last change. It may differ between servers. */
  #changedMs = 0;
  /** The limit when the steps last freed space on this server, and the least free space since then. */
  #lastGain = { limitBytes: 0, freeBytes: 0 };

  constructor(parts: DiskLimitParts) {
    this.#parts = parts;
  }

  /** The log time at which the limit has to change, or null. */
  get nextMs(): number | null {
    const { wantedBytes } = this;
    const bytes = this.#bytes;
    if (wantedBytes === bytes) return null;
    if (wantedBytes === 0 || bytes === 0) return 0;
    const shrinkMs = this.#parts.space.clusterLevel === 'short' ? bytes / SHRUNK_BYTES_PER_MS : 0;
    return this.#changedMs + Math.max(STEP_MS_MIN, shrinkMs);
  }

  /** The next limit, or 0 for none. */
  get wantedBytes(): number {
    const { space } = this.#parts;
    if (space.clusterLevel === 'ample') return 0;
    const bytes = this.#bytes;
    const keptBytes = Math.ceil(KEPT_SHARE * space.usableBytes);
    const largestBytes = space.cacheBytes;
    if (largestBytes <= keptBytes) return bytes;
    if (bytes === 0) return largestBytes;
    if (largestBytes > bytes || (!this.#helps && bytes <= TRIAL_SHARE * this.#lastGain.limitBytes))
      return bytes;
    return Math.max(keptBytes, Math.floor(STEP_SHARE * largestBytes));
  }

  set(bytes: number, stampMs: number): void {
    const { quotas, space } = this.#parts;
    quotas.diskLimit.value = bytes;
    this.#changedMs = stampMs;
    if (bytes === 0 || this.#helps) this.#lastGain = { limitBytes: bytes, freeBytes: space.freeBytes };
    else this.#lastGain.freeBytes = Math.min(this.#lastGain.freeBytes, space.freeBytes);
  }

  /** Only a nearly full disk shows this, because new data takes what is freed on any other. */
  get #helps(): boolean {
    const { localLevel, freeBytes } = this.#parts.space;
    const last = this.#lastGain;
    if (localLevel !== 'nearly-full' || last.limitBytes === 0) return true;
    return freeBytes >= last.freeBytes + GAIN_SHARE * last.limitBytes;
  }

  get #bytes(): number {
    return this.#parts.quotas.diskLimit.value ?? 0;
  }
}
