import type { Timer } from '../../base/clock.ts';
import type { Invocation, ModelName, OperationResult, RecordedCall } from '../linearizability/index.ts';
import type { WriteOp, WriteOutcome, WriteResult } from '../../server/service/kv-service.ts';
import { readResult, writeOp, writeResult } from './operations.ts';
import type { Scheduler } from './scheduler.ts';
import type { OpenParts, SimMachine } from './machine.ts';
import type { Service } from '../../server/service/service.ts';

/** A server that clients talk to. */
export type WorkloadServer = Pick<SimMachine<OpenParts>, 'id' | 'process' | 'onEnd'> & {
  /** The request service, or null while the server is not accepting requests. */
  readonly service: Service | null;
};

/** An operation to send, and the model whose history records it. */
export interface Planned {
  readonly model: ModelName;
  readonly invocation: Invocation;
}

/** Operations that a client sends to a server as one request: reads only, or writes only. */
export interface RequestOptions {
  readonly client: string;
  readonly server: WorkloadServer;
  readonly planned: readonly Planned[];
  /** Draws a one-way latency between the client and the server. */
  readonly delayMs: () => number;
}

/** The outcome of a request: a result or a refusal for each operation, a definite failure, or unknown. */
export type RequestOutcome = readonly (OperationResult | 'fail')[] | 'fail' | 'unknown';

/** Called when a request has finished for its client, with whether it was answered and each operation's result. */
export type RequestDone = (answered: boolean, results: readonly (OperationResult | 'fail')[]) => void;

/** One request in flight: to the server, through the server's session, and back. */
export class Request {
  readonly #scheduler: Scheduler;
  readonly #options: RequestOptions;
  readonly #requestTimeoutMs: number;
  readonly #done: (outcome: RequestOutcome) => void;
  readonly #timer: Timer;
  #forget: () => unknown = () => undefined;
  #isOver = false;

  /** `done` is called once: with the answer, or after `clientTimeoutMs`. */
  constructor(
    scheduler: Scheduler,
    options: RequestOptions,
    timeouts: { readonly requestTimeoutMs: number; readonly clientTimeoutMs: number },
    done: (outcome: RequestOutcome) => void,
  ) {
    this.#scheduler = scheduler;
    this.#options = options;
    this.#requestTimeoutMs = timeouts.requestTimeoutMs;
    this.#done = done;
    this.#timer = scheduler.schedule(timeouts.clientTimeoutMs, () => this.#end('unknown'));
  }

  send(): void {
    this.#scheduler.schedule(this.#options.delayMs(), () => this.#arrive());
  }

  #arrive(): void {
    const { server } = this.#options;
    const { process } = server;
    if (this.#isOver) return;
    // The connection is refused, so the request definitely reached no server.
    if (process === null || server.service === null) return this.#reply('fail');
    this.#forget = server.onEnd(() => this.#reply('unknown'));
    process.after(0, () => {
      if (server.service === null) return;
      const deadlineMs = process.clock.monotonicMs() + this.#requestTimeoutMs;
      this.#execute(server.service, deadlineMs, () => process.alive);
    });
  }

  #execute(service: Service, deadlineMs: number, isAlive: () => boolean): void {
    const { planned } = this.#options;
    const ops = planned
      .map(({ invocation }) => writeOp(invocation))
      .filter((op): op is WriteOp => op !== null);
    if (ops.length === 0) {
      service.read(service.self, deadlineMs, (outcome) => {
        if (!isAlive()) return;
        if (!outcome.ok) return this.#reply('unknown');
        this.#reply(
          planned.map(({ model, invocation }) =>
            readResult(model, invocation, outcome.get(invocation.key), outcome.stampMs),
          ),
        );
      });
      return;
    }
    const answer = (outcome: WriteOutcome): void => {
      if (!isAlive()) return;
      if (!outcome.ok) return this.#reply(outcome.error.outcome === 'not-applied' ? 'fail' : 'unknown');
      this.#reply(
        planned.map(({ model, invocation }, i) =>
          outcome.refusals?.has(i) === true || outcome.results[i]?.status === 'no-space'
            ? 'fail'
            : writeResult(model, invocation, outcome.results[i] as WriteResult),
        ),
      );
    };
    service.write(ops, deadlineMs, answer, service.self);
  }

  #reply(outcome: RequestOutcome): void {
    this.#scheduler.schedule(this.#options.delayMs(), () => this.#end(outcome));
  }

  #end(outcome: RequestOutcome): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#forget();
    this.#timer.cancel();
    this.#done(outcome);
  }
}

/** Records a request's outcome in the histories. */
export function settle(calls: readonly RecordedCall[], outcome: RequestOutcome): void {
  calls.forEach((call, i) => {
    const result = typeof outcome === 'string' ? outcome : outcome[i];
    if (result === 'fail') call.fail();
    else if (result === 'unknown') call.unknown();
    else call.ok(result as OperationResult);
  });
}
