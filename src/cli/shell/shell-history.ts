import { appendFileSync, readFileSync } from 'node:fs';
import { devNull } from 'node:os';
import { writeOutput } from '../../common/output-files.ts';
import { inHome } from '../../common/own-directories.ts';

export const HISTORY_LINES_MAX = 1_000;

/** The file is private because the history contains keys and values. */
const MODE = 0o600;

/** The shell's command history, stored in a file. File errors are ignored. */
export class ShellHistory {
  readonly #file: string;

  constructor(environment: Readonly<Record<string, string | undefined>>) {
    this.#file = environment['KVRAFT_HISTORY'] ?? inHome('.kvraft_history') ?? devNull;
  }

  /** Returns the history, newest first, and trims the file if it has grown too long. */
  load(): string[] {
    try {
      const lines = readFileSync(this.#file, 'utf8')
        .split('\n')
        .filter((line) => line !== '');
      const kept = lines.slice(-HISTORY_LINES_MAX);
      if (lines.length > 2 * HISTORY_LINES_MAX) writeOutput(this.#file, `${kept.join('\n')}\n`);
      return kept.toReversed();
    } catch {
      return [];
    }
  }

  add(line: string): void {
    if (line.trim() === '') return;
    try {
      appendFileSync(this.#file, `${line}\n`, { mode: MODE });
    } catch {
      // A failure to save the history must not fail the command.
    }
  }
}
