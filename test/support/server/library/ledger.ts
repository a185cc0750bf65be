import type { Context, StateMachine } from '#dist/server/library/state-machine.js';

const LEASE_MS = 50;
/** For lines with this suffix, `apply` records the line and then throws. */
const REFUSED = '7';

/** A state machine for tests. It records every line, and adds a second record when the line's lease expires. */
export class Ledger implements StateMachine<number> {
  lines: string[] = [];
  #due: [timeMs: number, line: string][] = [];

  /** Returns the position of the line in the ledger. */
  apply(command: Buffer, { timeMs }: Context): number {
    const line = command.toString();
    this.lines.push(line);
    this.#due.push([timeMs + LEASE_MS, line]);
    if (line.endsWith(REFUSED)) throw new RangeError(`no ${REFUSED} here`);
    return this.lines.length - 1;
  }

  snapshot(): string {
    return JSON.stringify({ lines: this.lines, due: this.#due });
  }

  restore(snapshot: Buffer): void {
    const { lines, due } = JSON.parse(snapshot.toString()) as { lines: string[]; due: [number, string][] };
    this.lines = lines;
    this.#due = due;
  }

  nextDeadlineMs(): number | undefined {
    return this.#due[0]?.[0];
  }

  expire({ timeMs }: Context): void {
    while ((this.#due[0]?.[0] ?? Infinity) <= timeMs) this.lines.push(`${this.#due.shift()?.[1]} is over`);
  }
}
