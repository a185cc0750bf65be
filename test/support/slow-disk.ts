import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { compileProgram } from './c-programs.ts';
import { whyWithout } from './programs.ts';

const HUNG_MS = 24 * 3_600_000;

/** Delays the syncs of the programs that are started through `launcher`. `slow-syncs.c` describes how. */
export class SlowDisk {
  /** The words to put in front of a command. The program keeps the process ID. */
  readonly launcher: readonly string[];
  readonly #controlFile: string;

  /** The disk starts healthy. It keeps its files in `parent`, which the caller removes. */
  constructor(parent: string) {
    this.#controlFile = join(mkdtempSync(join(parent, 'slow-disk-')), 'delay-ms');
    this.launcher = [compileProgram('test/support/slow-syncs.c'), this.#controlFile];
  }

  /** Sets the delay of each sync, including those in flight. */
  delay(syncMs: number): void {
    writeFileSync(`${this.#controlFile}.new`, String(syncMs));
    renameSync(`${this.#controlFile}.new`, this.#controlFile);
  }

  hang(): void {
    this.delay(HUNG_MS);
  }

  heal(): void {
    rmSync(this.#controlFile, { force: true });
  }
}

/** The reason to skip a test that needs a `SlowDisk`, or false. */
export const cannotSlowDisks = (): string | false =>
  process.platform === 'linux' ? whyWithout('gcc') : 'needs Linux';
