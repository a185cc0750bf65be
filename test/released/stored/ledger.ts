import type { StateMachine } from 'kvraft/raft';

/** A custom state machine that appends every command to a list of lines. */
export class Ledger implements StateMachine<number> {
  lines: string[] = [];

  apply(command: Buffer): number {
    return this.lines.push(command.toString()) - 1;
  }

  snapshot(): string {
    return JSON.stringify(this.lines);
  }

  restore(snapshot: Buffer): void {
    this.lines = JSON.parse(snapshot.toString()) as string[];
  }
}
