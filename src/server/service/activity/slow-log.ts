/** What SLOWLOG and LATENCY report: the requests of all protocols that ran for long, without the time that they waited. */
import { redisKeyOf } from '../../../api/collections/commands.ts';
import type { Clock } from '../../../base/clock.ts';
import { describeOp } from '../../../state/machine/describe.ts';
import { copyText } from '../../../api/redis/encoding.ts';
import { argumentsOf, asOp, endpoint, keptKey, shortened, type Caller, type Executed } from './executed.ts';

/** As in Redis. */
const ARGUMENTS_MAX = 32;
const ARGUMENT_BYTES_MAX = 128;
const SPIKES_MAX = 160;

export const SLOW_LOG_LENGTH_MAX = 1_024;

/** The parameters of CONFIG, by their names in Redis. Unlike there, spikes are recorded by default. */
const DEFAULTS = {
  'slowlog-log-slower-than': 10_000,
  'slowlog-max-len': 128,
  'latency-monitor-threshold': 10,
};

export type SlowLogSettings = Readonly<typeof DEFAULTS>;

export interface SlowLogEntry {
  /** Increases with time, also from one server to another. */
  readonly id: number;
  readonly atMs: number;
  readonly durationUs: number;
  readonly args: readonly string[];
  /** The first key, as the store names it, or empty. */
  readonly key: string;
  /** With the port. */
  readonly address: string;
  readonly name: string;
  readonly user: string;
}

/** The longest request of a second, in Unix time. */
export type Spike = readonly [second: number, durationMs: number];

export interface Spikes {
  /** Oldest first. */
  readonly history: readonly Spike[];
  /** These cover all spikes since the last reset. */
  readonly maxMs: number;
  readonly sumMs: number;
  readonly count: number;
}

/** What a server asks of all servers. A reset or a change of settings takes effect after the response is built. */
export interface SlowLogQuestion {
  /** The number of entries to return. */
  readonly limit: number;
  /** Count and return only the entries of this user. */
  readonly user?: string | undefined;
  readonly reset?: 'entries' | 'spikes' | undefined;
  readonly settings?: { readonly [Name in keyof SlowLogSettings]?: number | undefined } | undefined;
}

export interface SlowLogAnswer {
  /** Newest first. */
  readonly entries: readonly SlowLogEntry[];
  readonly length: number;
  readonly spikes: Spikes;
}

const NO_SPIKES: Spikes = { history: [], maxMs: 0, sumMs: 0, count: 0 };
/** The last three digits of an id are those of the server's. */
const ID_STEP = 1_000;

/** Keeps the command and its first key. The mark is the one that Redis uses for passwords. */
function redacted(entry: SlowLogEntry): SlowLogEntry {
  const names = [entry.key, redisKeyOf(entry.key)?.name];
  return {
    ...entry,
    args: entry.args.map((arg, at) => (at === 0 || names.includes(arg) ? arg : '(redacted)')),
  };
}

export class SlowLog {
  /** A request that runs for less is of no interest. */
  floorMs = 0;
  /** True while a quota turns the history off. The arguments of writes could then reveal deleted values. */
  hidesValues: () => boolean = () => false;
  readonly #writes = new WeakSet<SlowLogEntry>();
  readonly #clock: Clock;
  readonly #serverId: number;
  #settings = DEFAULTS;
  #entries: SlowLogEntry[] = [];
  #spikes = NO_SPIKES;
  #lastId = 0;

  constructor(clock: Clock, serverId: number) {
    this.#clock = clock;
    this.#serverId = serverId;
    this.#configure({});
  }

  get settings(): SlowLogSettings {
    return this.#settings;
  }

  add(caller: Caller, request: Executed, key: string, isWrite: boolean, durationMs: number): void {
    const atMs = Math.floor(this.#clock.wallMs());
    if (durationMs >= this.#spikeFloorMs) this.#addSpike(Math.floor(atMs / 1_000), Math.round(durationMs));
    if (durationMs < this.#entryFloorMs) return;
    this.#lastId = Math.max(this.#lastId + ID_STEP, atMs * ID_STEP + (this.#serverId % ID_STEP));
    const entry = {
      id: this.#lastId,
      atMs,
      durationUs: Math.round(durationMs * 1_000),
      args: shortened(argumentsOf(request, key), ARGUMENTS_MAX, ARGUMENT_BYTES_MAX).map(copyText),
      key: keptKey(typeof request === 'string' ? key : (describeOp(asOp(request)).key ?? '')),
      address: endpoint(caller.peer.address, caller.peer.port),
      name: caller.clientName,
      user: caller.user,
    };
    if (isWrite) this.#writes.add(entry);
    this.#entries.unshift(entry);
    this.#entries.splice(this.#settings['slowlog-max-len']);
  }

  answer({ limit, user, reset, settings }: SlowLogQuestion): SlowLogAnswer {
    const entries = this.#entries.filter((entry) => user === undefined || entry.user === user);
    const shown = entries
      .slice(0, limit)
      .map((entry) => (this.#writes.has(entry) && this.hidesValues() ? redacted(entry) : entry));
    const answer = { entries: shown, length: entries.length, spikes: this.#spikes };
    if (reset === 'entries') this.#entries = [];
    if (reset === 'spikes') this.#spikes = NO_SPIKES;
    if (settings !== undefined) this.#configure(settings);
    return answer;
  }

  get #entryFloorMs(): number {
    const us = this.#settings['slowlog-log-slower-than'];
    return us < 0 ? Infinity : us / 1_000;
  }

  get #spikeFloorMs(): number {
    return this.#settings['latency-monitor-threshold'] || Infinity;
  }

  #configure(changes: NonNullable<SlowLogQuestion['settings']>): void {
    const given = Object.entries(changes).filter(([, value]) => value !== undefined);
    const settings = { ...this.#settings, ...Object.fromEntries(given) };
    settings['slowlog-max-len'] = Math.min(settings['slowlog-max-len'], SLOW_LOG_LENGTH_MAX);
    this.#settings = settings;
    this.#entries.splice(settings['slowlog-max-len']);
    this.floorMs = Math.min(this.#entryFloorMs, this.#spikeFloorMs);
  }

  #addSpike(second: number, durationMs: number): void {
    const spike: Spikes = { history: [[second, durationMs]], maxMs: durationMs, sumMs: durationMs, count: 1 };
    this.#spikes = joinSpikes([this.#spikes, spike]);
  }
}

export function joinSpikes(all: readonly Spikes[]): Spikes {
  const longest = new Map<number, number>();
  for (const [second, durationMs] of all.flatMap(({ history }) => history))
    longest.set(second, Math.max(durationMs, longest.get(second) ?? 0));
  return {
    history: [...longest].sort(([a], [b]) => a - b).slice(-SPIKES_MAX),
    maxMs: Math.max(0, ...all.map(({ maxMs }) => maxMs)),
    sumMs: all.reduce((sum, { sumMs }) => sum + sumMs, 0),
    count: all.reduce((sum, { count }) => sum + count, 0),
  };
}
