import { open, rm, type FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { epochMs, type TimeSpan } from './time-span.ts';

const BLOCK = Buffer.alloc(4096, 1);
const PAUSE_MS = 50;
/** Syncs that take longer than this are recorded as stalls. */
const SLOW_MS = 20;

/**
 * Writes and syncs one block 20 times per second during a load. If that stalls, the disk has stalled, and no
 * server can acknowledge a durable write.
 */
export class DiskProbe {
  readonly #path: string;
  readonly #file: FileHandle;
  readonly #ended: Promise<void>;
  #stopped = false;
  /** The duration of the slowest sync. */
  maxMs = 0;
  readonly stalls: TimeSpan[] = [];

  private constructor(path: string, file: FileHandle) {
    this.#path = path;
    this.#file = file;
    this.#ended = this.#run();
  }

  static async start(folder: string): Promise<DiskProbe> {
    const path = join(folder, 'sync-probe');
    return new DiskProbe(path, await open(path, 'w'));
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#ended;
    await this.#file.close();
    await rm(this.#path);
  }

  async #run(): Promise<void> {
    while (!this.#stopped) {
      const fromMs = epochMs();
      await this.#file.write(BLOCK, 0, BLOCK.length, 0);
      await this.#file.datasync();
      const toMs = epochMs();
      this.maxMs = Math.max(this.maxMs, toMs - fromMs);
      if (toMs - fromMs > SLOW_MS) this.stalls.push({ fromMs, toMs });
      await sleep(PAUSE_MS);
    }
  }
}
