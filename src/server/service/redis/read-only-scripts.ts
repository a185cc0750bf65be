import type { Clock } from '../../../base/clock.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';
import { needsLog, type Command } from '../../../state/redis/command.ts';
import { isReadOnlyScript, type KeepCommand } from '../../../state/redis/commands/scripts.ts';
import type { Principal } from '../access/principal.ts';

/** Outlasts an election. */
const KEEP_MS_MAX = 5_000;

/** Executes a command of the server itself, and calls back whatever its outcome. */
type Run = (args: readonly string[], deadlineMs: number, done: () => void) => void;

/**
 * Lets this server run read-only scripts behind a read barrier. Their only effect is on the stored scripts and cursors, and that goes through the
 * log without the run. See docs/adr/0036-lua-scripts.md.
 */
export class ReadOnlyScripts {
  readonly #machine: Pick<KvStateMachine, 'redis'>;
  readonly #clock: Clock;
  readonly #run: Run;
  /** The callbacks of each command in flight. */
  readonly #inFlight = new Map<string, (() => void)[]>();

  constructor(machine: Pick<KvStateMachine, 'redis'>, clock: Clock, run: Run) {
    this.#machine = machine;
    this.#clock = clock;
    this.#run = run;
  }

  /** Like `needsLog`, but false for a script that cannot write. A script that this server does not have yet goes through the log. */
  needsLog(command: Command, args: readonly string[]): boolean {
    if (!command.isScripting) return needsLog(command, args);
    return !isReadOnlyScript(command, args, this.#machine.redis.scriptOf) && needsLog(command, args);
  }

  /**
   * Executes the `scripts` of an answer. The caller replies only afterwards, so that its client can use their SHAs and cursors on any
   * server. A failure is not reported: a client must expect NOSCRIPT anyway, and a scan starts again.
   */
  keep(commands: readonly KeepCommand[], { guard }: Principal, done: () => void): void {
    let left = commands.length;
    const ended = (): void => {
      if (--left === 0) guard.run(done);
    };
    for (const args of commands) {
      const id = args.join(' ');
      const callbacks = this.#inFlight.get(id) ?? [];
      if (callbacks.push(ended) > 1) continue;
      this.#inFlight.set(id, callbacks);
      this.#run(args, this.#clock.monotonicMs() + KEEP_MS_MAX, () => {
        this.#inFlight.delete(id);
        for (const callback of callbacks) callback();
      });
    }
  }
}
