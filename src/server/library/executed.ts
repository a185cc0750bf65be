import { serverOf } from '../../replication/raft/types.ts';
import type { Command, Run } from './command.ts';

/** The deduplication window of a server's latest run: the executed sequence numbers at or above `lowest`. */
interface Window extends Run {
  lowest: number;
  readonly numbers: Set<number>;
}

/** The serialized form of a `Window`. */
export type SavedWindow = readonly [member: number, boot: number, lowest: number, numbers: readonly number[]];

/**
 * Tracks executed commands in order to skip duplicates. When the leader changes, a replica resends its
 * unanswered commands, and both copies may reach the log. The size is bounded by the commands in flight (see
 * `Proposer`).
 */
export class Executed {
  /** Keyed by server id. */
  readonly #windows = new Map<number, Window>();

  /**
   * Classifies a command, and records it as executed if it is `new`. `repeated` means that it was executed
   * before or that its replica has given up on it. `outlived` means that a later process of the same server
   * has since proposed a command.
   */
  admit(command: Command): 'new' | 'repeated' | 'outlived' {
    const { member, boot, number, lowest } = command;
    const server = serverOf(member);
    let window = this.#windows.get(server);
    if (window === undefined || isLater(command, window)) {
      window = { member, boot, lowest, numbers: new Set() };
      this.#windows.set(server, window);
    } else if (isLater(window, command)) {
      return 'outlived';
    }
    for (; window.lowest < lowest; window.lowest++) window.numbers.delete(window.lowest);
    if (number < window.lowest || window.numbers.has(number)) return 'repeated';
    window.numbers.add(number);
    return 'new';
  }

  save(): SavedWindow[] {
    return [...this.#windows.values()].map(({ member, boot, lowest, numbers }) => [
      member,
      boot,
      lowest,
      [...numbers],
    ]);
  }

  load(saved: readonly SavedWindow[]): void {
    this.#windows.clear();
    for (const [member, boot, lowest, numbers] of saved)
      this.#windows.set(serverOf(member), { member, boot, lowest, numbers: new Set(numbers) });
  }
}

/** Compares two runs of the same server. A later incarnation has a higher member id. */
const isLater = (a: Run, b: Run): boolean =>
  a.member > b.member || (a.member === b.member && a.boot > b.boot);
