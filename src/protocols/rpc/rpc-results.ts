import { RingQueue } from '../../base/ring-queue.ts';
import type { OpResult } from '../../kv/replies.ts';
import { clientFeature } from './wire/rpc-handshake.ts';
import { encodeReply } from './wire/rpc-replies.ts';
import type { RpcCall, RpcExecutionHost } from './rpc-call.ts';
import type { CommandOutcome } from '../../service/kv-service.ts';

/** For clients that know no quotas, and would take a result that they do not know for damage: also then there is no room. */
const olderResult = (result: OpResult): OpResult =>
  result.status === 'quota-exceeded' ? { ...result, status: 'too-large' } : result;

/** A batch that was executed, and what its results are recorded under. */
interface Executed {
  readonly call: RpcCall;
  readonly recorded: CommandOutcome['recorded'];
}

/**
 * Answers the executed batches of one connection. Results that carry values wait while the client does not take the answers
 * that it has, and they wait where they are anyway: in its session.
 */
export class RpcResults {
  readonly #host: RpcExecutionHost;
  readonly #waiting = new RingQueue<Executed>();
  #isAbandoned = false;

  constructor(host: RpcExecutionHost) {
    this.#host = host;
  }

  answer(executed: Executed, results: readonly OpResult[]): void {
    const { call } = executed;
    if (this.#isAbandoned) call.answer(null);
    else if (this.#host.hasCapacity() || !results.some(({ value }) => value !== undefined))
      call.answer(this.#reply(call, results));
    else this.#waiting.push(executed);
  }

  onCapacity(): void {
    while (this.#host.hasCapacity()) {
      const executed = this.#waiting.shift();
      if (executed === undefined) return;
      const { call, recorded } = executed;
      const results = recorded?.() ?? null;
      // They are gone where the client has said meanwhile that it does not want them.
      call.answer(results === null ? encodeReply.batch(call.id, 'stale', []) : this.#reply(call, results));
    }
  }

  #reply({ id }: RpcCall, results: readonly OpResult[]): Buffer {
    const canRead = this.#host.canRead(clientFeature.quotas);
    return encodeReply.batch(id, 'executed', canRead ? results : results.map(olderResult));
  }

  abandon(): void {
    this.#isAbandoned = true;
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) {
      next.call.answer(null);
    }
  }
}
