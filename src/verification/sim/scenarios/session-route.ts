import type { Prng } from '../../../base/prng.ts';
import type { WriteOutcome, WriteResult } from '../../../server/service/kv-service.ts';
import { readResult, writeOp, writeResult } from '../operations.ts';
import type { ClientOutcome, ClientRoute, Request } from './client-route.ts';
import type { ClientStage, StageServer } from './client-stage.ts';

type Stage<Server> = Pick<ClientStage<Server>, 'world' | 'scheduler' | 'prng' | 'servers'>;

/** Stateless clients, like those of the text protocol: one attempt on one server, in that server's session. */
export class SessionRoute<Server extends StageServer> implements ClientRoute<Server> {
  readonly #stage: Stage<Server>;
  /** Draws a one-way latency between a client and a server. */
  readonly #delayMs: () => number;

  constructor(stage: Stage<Server>, prng: Prng, delayMs = (): number => 0.05 + prng.float() * 0.5) {
    this.#stage = stage;
    this.#delayMs = delayMs;
  }

  ask(request: Request<Server>, done: (answer: ClientOutcome) => void): void {
    const { scheduler, world } = this.#stage;
    const server = this.#pick(request.servers);
    let isOver = false;
    const finish = (answer: ClientOutcome): void => {
      if (isOver) return;
      isOver = true;
      forget();
      timer.cancel();
      done(answer);
    };
    const lose = (code: string): void => finish({ ok: false, outcome: 'unknown', code });
    const reply = (answer: ClientOutcome): void =>
      void scheduler.schedule(this.#delayMs(), () => finish(answer));
    let forget: () => unknown = () => undefined;
    const timer = scheduler.schedule(world.clientTimeoutMs, () => lose('NO_ANSWER'));
    scheduler.schedule(this.#delayMs(), () => {
      if (server.service === null) return finish({ ok: false, outcome: 'not-applied', code: 'REFUSED' });
      forget = server.onEnd(() => scheduler.schedule(this.#delayMs(), () => lose('CONNECTION_LOST')));
      const { process } = server;
      process?.after(0, () => this.#execute(server, request, (answer) => process.alive && reply(answer)));
    });
  }

  #execute(
    server: Server,
    { invocation, model }: Request<Server>,
    done: (answer: ClientOutcome) => unknown,
  ): void {
    const { service, process } = server;
    if (service === null || process === null) return;
    const deadlineMs = process.clock.monotonicMs() + this.#stage.world.requestTimeoutMs;
    const op = writeOp(invocation);
    if (op === null) {
      service.read(service.self, deadlineMs, (outcome) => {
        if (!outcome.ok) done({ ok: false, outcome: 'not-applied', code: outcome.error.code });
        else {
          const record = outcome.get(invocation.key);
          done({ ok: true, result: readResult(model, invocation, record, outcome.stampMs) });
        }
      });
      return;
    }
    const answer = (outcome: WriteOutcome): void => {
      const [result] = outcome.ok ? outcome.results : [];
      if (outcome.ok) done({ ok: true, result: writeResult(model, invocation, result as WriteResult) });
      else done({ ok: false, outcome: outcome.error.outcome, code: outcome.error.code });
    };
    service.write([op], deadlineMs, answer, service.self);
  }

  #pick(servers: readonly Server[]): Server {
    const position = servers.length === 1 ? 0 : this.#stage.prng.below(servers.length);
    return servers[position] as Server;
  }
}
