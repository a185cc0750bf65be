import { textOf } from '../../../base/byte-strings.ts';

/** As in Redis, the number of error codes is limited, because a script can return any. */
const ERROR_CODES_MAX = 128;
/** An error that starts with anything else counts as ERR, so that all users see only codes. */
const ERROR_CODE = /^-([A-Z][A-Z0-9_]{0,30})[ \r]/;
/** A reply's first bytes of this length contain its code. */
const ERROR_HEAD_BYTES = 33;
const ERROR_TYPE = '-'.charCodeAt(0);

export interface CommandStatistics {
  received: number;
  /** The commands that were refused before they were executed. */
  rejected: number;
  /** The commands that were executed and returned an error. */
  failed: number;
  /** The total time from parsing to the reply. For a command that blocked, it starts when the command was last woken. */
  durationMs: number;
}

/** The commands and errors of all Redis ports of one server, since it started or since CONFIG RESETSTAT. */
export class RedisStatistics {
  readonly commands = new Map<string, CommandStatistics>();
  /** The number of error replies by code. */
  readonly errors = new Map<string, number>();
  /** The number of all error replies. */
  errorCount = 0;

  /** `name` must be that of a row in a command table. */
  countCommand(name: string): CommandStatistics {
    let command = this.commands.get(name);
    if (command === undefined)
      this.commands.set(name, (command = { received: 0, rejected: 0, failed: 0, durationMs: 0 }));
    command.received++;
    return command;
  }

  /** Counts an encoded reply. `command` is null if the command is unknown, or has been counted as rejected. */
  countReply(command: CommandStatistics | null, reply: string | Uint8Array, durationMs: number): void {
    if (command !== null) command.durationMs += durationMs;
    if ((typeof reply === 'string' ? reply.charCodeAt(0) : reply[0]) !== ERROR_TYPE) return;
    if (command !== null) command.failed++;
    const head = typeof reply === 'string' ? reply : textOf(reply.subarray(0, ERROR_HEAD_BYTES));
    const code = ERROR_CODE.exec(head)?.[1] ?? 'ERR';
    const count = this.errors.get(code) ?? 0;
    this.errorCount++;
    if (count > 0 || this.errors.size < ERROR_CODES_MAX) this.errors.set(code, count + 1);
  }

  reset(): void {
    this.commands.clear();
    this.errors.clear();
    this.errorCount = 0;
  }
}
