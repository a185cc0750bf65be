/** Streams a dump into files, without taking the server's time, memory or disk space away from its clients. */
import { createHash } from 'node:crypto';
import { open, type FileHandle } from 'node:fs/promises';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { pause } from '../../base/retry.ts';
import { KvraftError } from '../../common/errors.ts';
import { SHORT_BELOW } from '../../replication/replica/space/space-levels.ts';
import type { RedisHost } from '../../server/ports/redis-host.ts';
import type { StateDump } from '../../state/backup/dump.ts';

const MIB = 1024 * 1024;
/** Unsynced pages count towards the memory of a container, and one large sync would delay those of the log. */
const SYNC_EVERY_BYTES = 4 * MIB;
const MEASURE_EVERY_MS = 100;
/** The store reuses no pages while a dump runs. Once it has grown by this much, the dump no longer pauses. */
const GROWTH_BYTES_MAX = 256 * MIB;

export interface SavePolicy {
  /** While clients are active, the dump pauses this many times as long as it works. */
  readonly pauseFactor: number;
  /** The disk space to leave free, in multiples of the server's reserve. */
  readonly reserves: number;
  /** True if no user has asked for this save. It then takes at most half of the spare space, and replaces no restored file. */
  readonly isAutomatic: boolean;
}

export const SAVE_POLICIES = {
  rule: { pauseFactor: 3, reserves: SHORT_BELOW, isAutomatic: true },
  stop: { pauseFactor: 0, reserves: SHORT_BELOW, isAutomatic: true },
  bgsave: { pauseFactor: 1, reserves: 1, isAutomatic: false },
  rewrite: { pauseFactor: 1, reserves: 1, isAutomatic: false },
  save: { pauseFactor: 0, reserves: 1, isAutomatic: false },
  /** The write-back of a stopped server. */
  offline: { pauseFactor: 0, reserves: 0, isAutomatic: false },
} as const satisfies Record<string, SavePolicy>;

export interface DumpJob {
  readonly host: Pick<RedisHost, 'disk' | 'traffic'>;
  readonly policy: SavePolicy;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Writes the same bytes to each of these new files, syncs them, and returns their SHA-256. `freedBytes` is the size of the files that
 * they will overwrite. Rejects with `NO_SPACE` before the disk is too full.
 */
export async function writeDump(
  dump: StateDump,
  paths: readonly string[],
  freedBytes: number,
  job: DumpJob,
): Promise<string> {
  const files: FileHandle[] = [];
  const hash = createHash('sha256');
  const pace = new Pace(job);
  let [writtenBytes, unsyncedBytes] = [0, 0];
  try {
    for (const path of paths) files.push(await open(path, 'ax'));
    for (;;) {
      job.signal?.throwIfAborted();
      const startMs = performance.now();
      const chunk = dump.next();
      if (chunk === null) break;
      hash.update(chunk);
      pace.worked(performance.now() - startMs);
      if (chunk.length === 0) await nextTurn();
      else {
        if (unsyncedBytes === 0) {
          const totalBytes = files.length * dump.totals.estimatedBytes;
          const marginBytes = job.policy.isAutomatic ? Math.max(0, totalBytes - freedBytes) : 0;
          pace.requireSpace(Math.max(0, totalBytes - files.length * writtenBytes) + marginBytes);
        }
        for (const file of files) await file.appendFile(chunk);
        writtenBytes += chunk.length;
        unsyncedBytes += chunk.length;
      }
      if (unsyncedBytes >= SYNC_EVERY_BYTES) {
        for (const file of files) await file.datasync();
        unsyncedBytes = 0;
      }
      // Before the size is known, an error could not say how much space to free.
      if (writtenBytes > 0) pace.recheckSpace();
      await pace.rest();
    }
    for (const file of files) await file.sync();
    return hash.digest('hex');
  } finally {
    for (const file of files) await file.close();
  }
}

/** Decides when a dump pauses, and ends it if the disk gets short. */
class Pace {
  readonly #job: DumpJob;
  readonly #firstStateBytes: number;
  #traffic: number;
  #owedMs = 0;
  #measuredMs = performance.now();
  #isUrgent = false;

  constructor(job: DumpJob) {
    this.#job = job;
    this.#firstStateBytes = job.host.disk().stateBytes;
    this.#traffic = job.host.traffic();
  }

  worked(durationMs: number): void {
    const traffic = this.#job.host.traffic();
    if (traffic !== this.#traffic && !this.#isUrgent)
      this.#owedMs += this.#job.policy.pauseFactor * durationMs;
    this.#traffic = traffic;
  }

  recheckSpace(): void {
    if (performance.now() - this.#measuredMs >= MEASURE_EVERY_MS) this.requireSpace(0);
  }

  async rest(): Promise<void> {
    if (this.#owedMs < 1) return;
    await pause(this.#owedMs);
    this.#owedMs = 0;
  }

  requireSpace(bytes: number): void {
    const { freeBytes, reserveBytes, stateBytes } = this.#job.host.disk();
    this.#measuredMs = performance.now();
    this.#isUrgent ||= stateBytes - this.#firstStateBytes > GROWTH_BYTES_MAX;
    const missingBytes = bytes + this.#job.policy.reserves * reserveBytes - freeBytes;
    if (missingBytes > 0)
      throw new KvraftError(
        'NO_SPACE',
        `the disk would have too little space left: free at least ${Math.ceil(missingBytes / MIB)} MiB`,
      );
  }
}
