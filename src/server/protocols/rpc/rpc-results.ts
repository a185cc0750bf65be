import { RingQueue } from '../../../base/ring-queue.ts';
import { fittingReply, type OpResult } from '../../../api/replies.ts';
import { clientFeature } from '../../../api/rpc/rpc-handshake.ts';
import { encodeReply } from '../../../api/rpc/rpc-replies.ts';
import { resultsLost } from '../../../api/wire/op-failures.ts';
import type { RpcCall, RpcExecutionHost } from './rpc-call.ts';
import type { CommandOutcome } from '../../service/kv-service.ts';

const isUnusual = ({ status, value }: OpResult): boolean =>
  status === 'quota-exceeded' ||
  status === 'no-space' ||
  status === 'wrong-type' ||
  (value !== undefined && fittingReply(value) !== value);

/** Adapts a result to the client. The protocol sends some statuses only to clients whose hello accepts them. */
function sentResult(result: OpResult, host: RpcExecutionHost): OpResult {
  const { status, value } = result;
  if (status === 'no-space' && !host.canRead(clientFeature.noSpace))
    return sentResult({ ...result, status: 'quota-exceeded' }, host);
  if (status === 'quota-exceeded' && !host.canRead(clientFeature.quotas))
    return { ...result, status: 'too-large' };
  if (status === 'wrong-type' && !host.canRead(clientFeature.collections))
    return { ...result, status: 'not-applied' };
  return value === undefined ? result : { ...result, value: fittingReply(value) };
}

/** An executed batch, and a function that rereads its results. */
interface Executed {
  readonly call: RpcCall;
  readonly recorded: CommandOutcome['recorded'];
}

/**
 * Answers the executed batches of one connection. While the client is not reading, results with values are
 * not buffered here: they are reread from its session, which stores them anyway.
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
      const results = recorded?.() ?? 'results-lost';
      if (results === 'results-lost') call.fail(resultsLost());
      else if (results === 'stale') call.answer(encodeReply.batch(call.id, 'stale', []));
      else call.answer(this.#reply(call, results));
    }
  }

  #reply({ id }: RpcCall, results: readonly OpResult[]): Buffer {
    const sent = results.some(isUnusual) ? results.map((result) => sentResult(result, this.#host)) : results;
    return encodeReply.batch(id, 'executed', sent);
  }

  abandon(): void {
    this.#isAbandoned = true;
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) {
      next.call.answer(null);
    }
  }
}
