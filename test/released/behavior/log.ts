import type { Op } from '#dist/api/ops.js';
import { encodeCommand, type Command } from '#dist/state/commands.js';
import type { Step } from './file.ts';
import type { Apply } from './observer.ts';

export const ORIGIN = { user: '', epochMs: 1_800_000_000_000, isLeader: true };

/** Applies commands, and keeps them with their outcomes. It starts as a leader's log does, with the clock and a session. */
export class RecordedLog {
  readonly steps: Step[] = [];
  /** The number of the last batch. */
  number = 0;
  stampMs = 0;
  /** The version of users and roles that batches carry, and the id of their sender. */
  access: { readonly user: number; readonly version: number } | undefined;
  readonly #apply: Apply;
  readonly #release: number;
  readonly #pauseMs: () => number;
  #index = 0;

  /** `open` returns an empty state machine. `pauseMs` returns the log time between two entries. */
  constructor(open: (release: number) => Apply, release: number, pauseMs: () => number) {
    this.#apply = open(release);
    this.#release = release;
    this.#pauseMs = pauseMs;
    this.setClock(0, true);
    this.append({ command: 'register' });
  }

  /** Sets the cluster's clock this far ahead of its first reading. */
  setClock(aheadMs: number, isAfterDowntime: boolean): void {
    const epochMs = ORIGIN.epochMs + aheadMs;
    this.append({ command: 'clock', epochMsMin: epochMs, epochMsMax: epochMs, isAfterDowntime });
  }

  /** Returns the replies, as `Outcome` has them. */
  batch(ops: readonly Op[], beginsEntry = true): readonly string[] {
    const number = ++this.number;
    const batch = { command: 'batch', session: 1, number, lowest: number, atomic: false, ops } as const;
    return this.append({ ...batch, ...(this.access && { access: this.access }) }, beginsEntry);
  }

  append(command: Command, beginsEntry = true): readonly string[] {
    if (beginsEntry) {
      this.stampMs += this.#pauseMs();
      this.#index++;
    }
    const bytes = Buffer.from(encodeCommand(command, this.#release));
    const position = { stampMs: this.stampMs, beginsEntry, index: this.#index };
    const text = bytes.toString('latin1');
    const outcome = this.#apply(bytes, position.stampMs, beginsEntry, position.index);
    this.steps.push({ command: text, ...position, ...outcome });
    return outcome.replies;
  }
}
