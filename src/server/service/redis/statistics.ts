import { Durations } from '../../../base/durations.ts';
import type { KeyStatistics } from '../../../state/redis/state.ts';
import { Latencies } from './latencies.ts';

/** As in Redis, the number of error codes is limited, because a script can return any. */
const ERROR_CODES_MAX = 128;
/** An error that starts with anything else counts as ERR, so that all users see only codes. */
const ERROR_CODE = /^-([A-Z][A-Z0-9_]{0,30})[ \r]/;
/** Rates are averages over at least this time. */
const SAMPLE_MS_MIN = 900;

type Traffic = Readonly<Record<'calls' | 'inputBytes' | 'outputBytes', number>>;

const NO_TRAFFIC: Traffic = { calls: 0, inputBytes: 0, outputBytes: 0 };

export interface CommandStatistics {
  received: number;
  /** The commands that were refused before they were executed. */
  rejected: number;
  /** The commands that were executed and returned an error. */
  failed: number;
  /** The total time from parsing to the reply. For a command that blocked, it starts when the command was last woken. */
  durationMs: number;
  readonly latencies: Latencies;
  /** The histogram that this command shares with others of its kind. */
  readonly durations: Durations;
}

/** The commands and errors of all Redis ports of one server, since it started or since CONFIG RESETSTAT. */
export class RedisStatistics {
  readonly commands = new Map<string, CommandStatistics>();
  /** The durations of scripts and of all other commands, for Prometheus. CONFIG RESETSTAT keeps them. */
  readonly durations = { script: new Durations(), other: new Durations() };
  /** The number of error replies by code. */
  readonly errors = new Map<string, number>();
  /** The number of all error replies. */
  errorCount = 0;
  /** `connections` includes those that were not `admitted`. `reads` and `writes` are those of sockets. */
  readonly totals = { connections: 0, admitted: 0, inputBytes: 0, outputBytes: 0, reads: 0, writes: 0 };
  readonly denials = { auth: 0, command: 0, key: 0, channel: 0 };
  /** The clients that were closed for too much unread output, for too long a pipeline, or because the server lacked memory. */
  readonly disconnections = { output: 0, input: 0, memory: 0 };
  readonly keys: KeyStatistics;
  /** Per second, between the last two samples. */
  rates = NO_TRAFFIC;
  #sampled = NO_TRAFFIC;
  #sampledMs = -Infinity;

  constructor(keys: KeyStatistics) {
    this.keys = keys;
  }

  /** The number of executed commands. */
  get callCount(): number {
    return [...this.commands.values()].reduce((sum, { received, rejected }) => sum + received - rejected, 0);
  }

  countInput(bytes: number): void {
    this.totals.reads++;
    this.totals.inputBytes += bytes;
  }

  countOutput(bytes: number): void {
    this.totals.writes++;
    this.totals.outputBytes += bytes;
  }

  /** Must be called regularly, to update the `rates`. */
  sample(nowMs: number): void {
    const elapsedMs = nowMs - this.#sampledMs;
    if (elapsedMs < SAMPLE_MS_MIN) return;
    const now: Traffic = { ...this.totals, calls: this.callCount };
    const rate = (name: keyof Traffic): number =>
      (1_000 * Math.max(0, now[name] - this.#sampled[name])) / elapsedMs;
    this.rates = { calls: rate('calls'), inputBytes: rate('inputBytes'), outputBytes: rate('outputBytes') };
    this.#sampled = now;
    this.#sampledMs = nowMs;
  }

  /** `name` must be that of a row in a command table. */
  countCommand(name: string, runsScript: boolean): CommandStatistics {
    let command = this.commands.get(name);
    if (command === undefined)
      this.commands.set(
        name,
        (command = {
          received: 0,
          rejected: 0,
          failed: 0,
          durationMs: 0,
          latencies: new Latencies(),
          durations: this.durations[runsScript ? 'script' : 'other'],
        }),
      );
    command.received++;
    return command;
  }

  /** `command` is null if the command is unknown, or has been counted as rejected. */
  countReply(command: CommandStatistics | null, durationMs: number): void {
    if (command === null) return;
    command.latencies.add(durationMs);
    command.durations.add(durationMs);
    command.durationMs += durationMs;
  }

  /** Call this for an encoded error reply, in addition to `countReply`. */
  countError(command: CommandStatistics | null, reply: string): void {
    if (command !== null) command.failed++;
    const code = ERROR_CODE.exec(reply)?.[1] ?? 'ERR';
    const count = this.errors.get(code) ?? 0;
    this.errorCount++;
    if (count > 0 || this.errors.size < ERROR_CODES_MAX) this.errors.set(code, count + 1);
  }

  reset(): void {
    this.commands.clear();
    this.errors.clear();
    this.errorCount = 0;
    this.rates = this.#sampled = NO_TRAFFIC;
    for (const counters of [this.totals, this.denials, this.disconnections, this.keys])
      for (const name of Object.keys(counters)) Reflect.set(counters, name, 0);
  }
}
