import { encodeReply } from '../../../api/rpc/rpc-replies.ts';
import type { RpcRequest } from '../../../api/rpc/rpc-requests.ts';
import { orNull } from '../../../base/or-null.ts';
import { invalid, KvraftError } from '../../../common/errors.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { RpcCall, RpcServiceOptions } from './rpc-call.ts';

/** The administrative request of a connection, at most one at a time. It can take minutes. */
export class RpcAdmin {
  readonly #setup: RpcServiceOptions;
  readonly #principal: Principal;
  #running: { readonly id: number; readonly controller: AbortController } | null = null;

  constructor(setup: RpcServiceOptions, principal: Principal) {
    this.#setup = setup;
    this.#principal = principal;
  }

  start(call: RpcCall, { name, json }: Extract<RpcRequest, { type: 'admin' }>): void {
    const { admin } = this.#setup;
    const request = objectOf(json);
    if (admin === undefined)
      return call.fail(
        new KvraftError('UNSUPPORTED_VERSION', 'this server takes no administrative requests'),
      );
    if (request === null) return call.fail(invalid('the request must be a JSON object'));
    if (this.#running !== null) {
      const message = 'this connection already has an administrative request in progress';
      return call.fail(new KvraftError('OVERLOADED', message, { retryable: true }));
    }
    const controller = new AbortController();
    const principal = this.#principal;
    this.#running = { id: call.id, controller };
    admin(name, request, { principal, deadlineMs: call.deadlineMs, signal: controller.signal })
      .finally(() => (this.#running = null))
      .then(
        (response) => call.answer(encodeReply.admin(call.id, response)),
        (error: KvraftError) => call.fail(error),
      )
      .catch((error: unknown) => principal.guard.fail(error));
  }

  cancel(id: number): void {
    if (this.#running?.id === id) this.stop();
  }

  stop(): void {
    this.#running?.controller.abort();
  }
}

function objectOf(json: string): object | null {
  const value = orNull((): unknown => JSON.parse(json));
  return typeof value === 'object' && !Array.isArray(value) ? value : null;
}
