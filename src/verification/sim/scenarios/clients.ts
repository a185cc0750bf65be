import type { ClientStage, StageServer } from './client-stage.ts';
import type { Prng } from '../../../base/prng.ts';
import {
  checkHistory,
  HistoryRecorder,
  type Invocation,
  type ModelName,
  type OperationResult,
} from '../../linearizability/index.ts';
import { SimFailure } from '../failure.ts';
import { Appenders, type AppendersOptions } from './appenders.ts';
import type { ClientOutcome, ClientRoute } from './client-route.ts';
import { SessionRoute } from './session-route.ts';

const CHECK_STEPS_MAX = 5_000_000;
const CLOCK_TOLERANCE_MS = 10;

/** The clients of a stage: single requests that a scenario sends, and appenders that run in the background. */
export class Clients<Server extends StageServer = StageServer> {
  readonly #stage: ClientStage<Server>;
  /** Carries requests to servers, and responses back. */
  route: ClientRoute<Server>;
  readonly #recorders = new Map<ModelName, HistoryRecorder>();
  readonly #appenders: Appenders<Server>[] = [];
  #pending = 0;

  constructor(stage: ClientStage<Server>, prng: Prng) {
    this.#stage = stage;
    this.route = new SessionRoute(stage, prng);
  }

  /** Whether no request is in flight. */
  get idle(): boolean {
    return this.#pending === 0;
  }

  /** Starts clients that each append a sequence of unique tokens. */
  append(options: AppendersOptions<Server>): Appenders<Server> {
    const appenders = new Appenders(`a${this.#appenders.length}`, this.#stage, this, options);
    this.#appenders.push(appenders);
    return appenders;
  }

  stop(): void {
    for (const appenders of this.#appenders) appenders.stop();
  }

  /** Sends one request and waits for its outcome. */
  call(client: string, server: Server, invocation: Invocation, model: ModelName = 'append'): ClientOutcome {
    let answer: ClientOutcome | null = null;
    this.send(client, server, invocation, (given) => (answer = given), model);
    this.#stage.until(`the ${invocation.kind} by ${client} completes`, () => answer !== null);
    return answer as unknown as ClientOutcome;
  }

  /** Like `call`, but fails the scenario unless the request succeeds. */
  mustCall(client: string, server: Server, invocation: Invocation, model?: ModelName): OperationResult {
    const answer = this.call(client, server, invocation, model);
    if (!answer.ok) throw new SimFailure(`${invocation.kind} on server ${server.id} failed: ${answer.code}`);
    return answer.result;
  }

  /** Sends a request to one server. */
  send(
    client: string,
    server: Server,
    invocation: Invocation,
    done: (answer: ClientOutcome) => void,
    model: ModelName = 'append',
  ): void {
    this.sendToAny(client, [server], invocation, done, model);
  }

  /** Sends a request to any of the given servers. */
  sendToAny(
    client: string,
    servers: readonly Server[],
    invocation: Invocation,
    done: (answer: ClientOutcome) => void,
    model: ModelName = 'append',
  ): void {
    const recorded = this.#recorder(model).call(client, invocation);
    this.#pending++;
    this.route.ask({ client, servers, invocation, model }, (answer) => {
      this.#pending--;
      if (answer.ok) recorded.ok(answer.result);
      else if (answer.outcome === 'not-applied') recorded.fail();
      else recorded.unknown();
      done(answer);
    });
  }

  /** Checks the appenders' tokens, and that all recorded histories are linearizable. */
  check(): void {
    for (const appenders of this.#appenders) appenders.check();
    for (const [model, recorder] of this.#recorders) {
      const { verdict, keys } = checkHistory(recorder.history(), { stepsMax: CHECK_STEPS_MAX });
      if (verdict === 'ok') continue;
      if (verdict === 'unknown')
        throw new SimFailure(`the linearizability check of the ${model} history ran out of budget`);
      const illegal = keys.find((key) => key.verdict === 'illegal');
      throw new SimFailure(
        `the ${model} history is not linearizable: key ${illegal?.key}, ${illegal?.blocked?.reason}`,
      );
    }
  }

  #recorder(model: ModelName): HistoryRecorder {
    let recorder = this.#recorders.get(model);
    if (recorder === undefined) {
      const nowMs = (): number => this.#stage.scheduler.nowMs;
      recorder = new HistoryRecorder(nowMs, { model, clockToleranceMs: CLOCK_TOLERANCE_MS });
      this.#recorders.set(model, recorder);
    }
    return recorder;
  }
}
