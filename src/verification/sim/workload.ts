import { createPrng, type Prng } from '../../base/prng.ts';
import {
  type ModelName,
  HistoryRecorder,
  checkHistory,
  formatHistory,
  modelNames,
} from '../linearizability/index.ts';
import type { Scheduler } from './scheduler.ts';
import type { Transcript } from './transcript.ts';
import { Client, TTL_MS_MAX } from './workload-client.ts';
import {
  Request,
  settle,
  type RequestDone,
  type RequestOptions,
  type WorkloadServer,
} from './workload-request.ts';
import type { WorldOptions } from './world-options.ts';

const CHECK_STEPS_MAX = 20_000_000;

/** Counts of operations by outcome. */
export interface WorkloadCounts {
  ok: number;
  failed: number;
  unknown: number;
  /** The number of histories for which the checker ran out of budget. */
  undecided: number;
}

/** Clients that operate on keys of every model and record their histories. */
export class Workload {
  readonly counts: WorkloadCounts = { ok: 0, failed: 0, unknown: 0, undecided: 0 };
  readonly #cluster: { readonly servers: readonly WorkloadServer[] };
  readonly #scheduler: Scheduler;
  readonly #world: WorldOptions;
  readonly #recorders: ReadonlyMap<ModelName, HistoryRecorder>;
  readonly #transcript: Transcript;
  #working = true;
  /** Called for every request. The function that it returns is called with the outcome. */
  onRequest: (client: string, serverId: number, what: string) => (outcome: string) => void = () => () =>
    undefined;

  constructor(
    cluster: { readonly servers: readonly WorkloadServer[] },
    scheduler: Scheduler,
    world: WorldOptions,
    prng: Prng,
    transcript: Transcript,
  ) {
    this.#transcript = transcript;
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#world = world;
    const nowMs = (): number => scheduler.nowMs;
    const clockToleranceMs = 5 + Math.ceil(TTL_MS_MAX * world.clockDrift * 1.2);
    this.#recorders = new Map(
      modelNames.map((model) => [model, new HistoryRecorder(nowMs, { model, clockToleranceMs })]),
    );
    for (let i = 0; i < world.clients; i++) {
      const client = new Client(`c${i}`, createPrng(prng.uint32()), world, this);
      scheduler.schedule(prng.float() * 100, () => this.#work(client));
    }
  }

  /** Stops the clients from starting new operations. */
  stop(): void {
    this.#working = false;
  }

  /** Checks that every history is linearizable. Returns the violation, or null. */
  check(): string | null {
    for (const [model, recorder] of this.#recorders) {
      const history = recorder.history();
      const result = checkHistory(history, { stepsMax: CHECK_STEPS_MAX });
      if (result.verdict === 'unknown') this.counts.undecided++;
      if (result.verdict !== 'illegal') continue;
      const illegal = result.keys.find(({ verdict }) => verdict === result.verdict);
      const why = result.versionFaults[0]?.message ?? illegal?.blocked?.reason ?? '';
      const what =
        illegal === undefined ? '' : `, key ${illegal.key}: ${describeBlocked(history.operations, illegal)}`;
      return `the ${model} history is not linearizable: ${why}${what}`;
    }
    return null;
  }

  /** Returns each model's history in the format that `kvraft check` reads. */
  histories(): ReadonlyMap<ModelName, string> {
    const texts = [...this.#recorders].map(
      ([model, recorder]) => [model, [...formatHistory(recorder.history())].join('')] as const,
    );
    return new Map(texts);
  }

  #work(client: Client): void {
    if (!this.#working) return;
    client.operate(() => {
      this.#scheduler.schedule(client.waitMs(), () => this.#work(client));
    });
  }

  /** Sends operations to a server in one request. Calls `done` once, when the client has an outcome. */
  send(options: RequestOptions, done: RequestDone): void {
    const { client, server, planned } = options;
    const calls = planned.map(({ model, invocation }, i) => {
      const recorder = this.#recorders.get(model) as HistoryRecorder;
      // The operations of one request are concurrent, so record each under its own client name.
      return recorder.call(planned.length === 1 ? client : `${client}.${i}`, invocation);
    });
    const what = planned.map(({ invocation: { kind, key } }) => `${kind} ${key}`).join(', ');
    this.#transcript.add(`${client} sends to ${server.id}: ${what}`);
    const ended = this.onRequest(client, server.id, what);
    const request = new Request(this.#scheduler, options, this.#world, (outcome) => {
      settle(calls, outcome);
      const answered = typeof outcome === 'object';
      const counter = answered ? 'ok' : outcome === 'fail' ? 'failed' : 'unknown';
      this.counts[counter] += calls.length;
      this.#transcript.add(`${client} ${counter}`);
      ended(counter);
      done(answered, answered ? outcome : []);
    });
    request.send();
  }

  get servers(): readonly WorkloadServer[] {
    return this.#cluster.servers;
  }
}

function describeBlocked(
  operations: readonly { client: string; callMs: number; returnMs: number | null }[],
  { blocked }: { blocked?: { operation: number; reason: string; state: string } },
): string {
  if (blocked === undefined) return '';
  const { client, callMs, returnMs } = operations[blocked.operation] as (typeof operations)[number];
  return `operation ${blocked.operation} of ${client} (${callMs.toFixed(3)} to ${returnMs?.toFixed(3)} ms), state ${blocked.state}`;
}
