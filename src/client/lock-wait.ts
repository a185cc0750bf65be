import type { KvraftError } from '../base/errors.ts';
import { parseReply, type RpcWatchPage } from '../protocols/rpc/wire/rpc-replies.ts';
import type { RpcRequest } from '../protocols/rpc/wire/rpc-requests.ts';
import type { CallRequest } from './calls.ts';
import type { ClientCore } from './core.ts';
import type { CallOutcome, PendingCall } from './pending-call.ts';

/** Receives the error that ended the wait, or null if the caller should try to acquire the lock. */
type WaitDone = (error: KvraftError | null) => void;

/** Waits until a lock may be free. */
export class LockWait {
  readonly #core: ClientCore;
  readonly #key: string;
  readonly #deadlineMs: number;
  readonly #onCall: (call: PendingCall) => void;
  /** The version at which the last watch response left off. */
  #next = 0;

  /** `onCall` receives each call, so that the owner can end it to cancel the wait. */
  constructor(
    {
      core,
      key,
      deadlineMs,
    }: { readonly core: ClientCore; readonly key: string; readonly deadlineMs: number },
    onCall: (call: PendingCall) => void,
  ) {
    this.#core = core;
    this.#key = key;
    this.#deadlineMs = deadlineMs;
    this.#onCall = onCall;
  }

  /** Waits for a lock whose key has this version. The server wakes its waiters one at a time. */
  start(version: number, done: WaitDone): void {
    this.#call({ type: 'turn', key: this.#key }, parseReply.done, (outcome) => {
      if (outcome.ok) done(null);
      // kvraft 0.1 servers have no wait queue, so fall back to a watch, which wakes all waiters.
      else if (outcome.error.code === 'INVALID_ARGUMENT')
        this.#watch(Math.max(version + 1, this.#next), done);
      else done(outcome.error);
    });
  }

  /** Watches for the key's deletion, starting at version `from`. Version 0 means now, and returns immediately. */
  #watch(from: number, done: WaitDone): void {
    const key = this.#key;
    this.#call<RpcWatchPage>({ type: 'watch', prefix: key, from }, parseReply.watch, (outcome) => {
      if (!outcome.ok) {
        // The changes have been compacted, so get the current version and then try the lock again.
        return outcome.error.code === 'COMPACTED' ? this.#watch(0, done) : done(outcome.error);
      }
      const { events, next } = outcome.value;
      this.#next = next;
      const isGone = events.some(
        (event) => event.type === 'flush' || (event.key === key && event.type !== 'put'),
      );
      if (from === 0 || isGone) done(null);
      else this.#watch(next, done);
    });
  }

  #call<T>(
    request: RpcRequest,
    parse: CallRequest<T>['parse'],
    done: (outcome: CallOutcome<T>) => void,
  ): void {
    const options = { request, parse, deadlineMs: this.#deadlineMs, waits: true, only: null };
    this.#onCall(this.#core.call<T>(options, done));
  }
}
