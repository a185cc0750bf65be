/** Compares the calls that outlast their step: a `Lock` or `Campaign` that has to wait, and `Observe`. etcd's keys say when each is due. */
import { sleep } from '../server/fuzzed-server.ts';
import { children, int, text, type Fields } from './codec.ts';
import type { Call } from './endpoint.ts';
import { both, ETCD, type Pair, type Side } from './servers.ts';
import { Diverged, RESPONSE_MS_MAX, type Request, type Session } from './session.ts';

interface Waiter {
  readonly request: Request;
  readonly calls: Pair<Call>;
  readonly key: string;
  /** The revision that created the key. */
  readonly revision: bigint;
}

interface Observer {
  readonly request: Request;
  readonly calls: Pair<Call>;
  /** The revision of the last value that it reported. */
  reported: bigint;
}

const POLL_MS = 2;

export const keysUnder = (name: string): Fields => ({ key: `${name}/`, range_end: `${name}0` });
const nameIn = ({ request }: Request): string => text(request, 'name');
export const candidateKeyOf = (request: Request): string =>
  `${nameIn(request)}/${int(request.request, 'lease').toString(16)}`;

export class Waiters {
  readonly #session: Session;
  readonly #onResult: (request: Request, result: Fields) => Promise<void>;
  #waiters: Waiter[] = [];
  #observer: Observer | null = null;

  /** `onResult` receives etcd's result of each `Lock` and `Campaign`. */
  constructor(session: Session, onResult: (request: Request, result: Fields) => Promise<void>) {
    this.#session = session;
    this.#onResult = onResult;
  }

  /** Sends a `Lock` or `Campaign`. Returns false if it was skipped, because of timing or a listed difference. */
  async enter(request: Request): Promise<boolean> {
    const session = this.#session;
    const key = candidateKeyOf(request);
    const queue = await this.#queueOf(request);
    if (this.#waiters.some((waiter) => waiter.key === key)) return false;
    if (queue.some((kv) => kv['key'] === key)) return false;
    if (queue.length === 0) {
      await this.#onResult(request, await session.exchange(request));
      return true;
    }
    // With authentication, etcd lacks the permission to withdraw a waiter that has left.
    if (session.isAuthEnabled) return false;
    const calls = both((side) => session.start(side, request));
    await Promise.all(both((side) => this.#until(side, key, (exists) => exists || calls[side].isOver)));
    if (calls.some(({ isOver }) => isOver)) await this.#finish(request, calls);
    else {
      await session.exchange({ method: 'Range', request: { key } });
      this.#waiters.push({ request, calls, key, revision: session.now });
    }
    return true;
  }

  observe(request: Request): void {
    this.stopObserving();
    const calls = both((side) => this.#session.start(side, request));
    this.#observer = { request, calls, reported: 0n };
  }

  /** Compares the responses that the last step has made due. */
  async afterStep(): Promise<void> {
    for (const waiter of this.#waiters) {
      const [first] = await this.#queueOf(waiter.request);
      if (first !== undefined && int(first, 'create_revision') < waiter.revision) continue;
      this.#waiters = this.#waiters.filter((other) => other !== waiter);
      await this.#finish(waiter.request, waiter.calls);
    }
    const observer = this.#observer;
    if (observer === null) return;
    const [leader] = await this.#queueOf(observer.request);
    if (leader === undefined || int(leader, 'mod_revision') === observer.reported) return;
    observer.reported = int(leader, 'mod_revision');
    const next = async (call: Call): Promise<Fields> => {
      await call.until(() => call.results.length > 0, this.#session.patienceMs);
      return { responses: call.results.splice(0) };
    };
    this.#session.check(observer.request, await Promise.all(both((side) => next(observer.calls[side]))));
  }

  stopObserving(): void {
    for (const call of this.#observer?.calls ?? []) call.cancel();
    this.#observer = null;
  }

  /** Ends all calls, and checks that both servers withdraw the waiters. */
  async drain(): Promise<void> {
    const session = this.#session;
    this.stopObserving();
    for (let waiter; (waiter = this.#waiters.at(-1)) !== undefined;) {
      const { request, calls, key, revision } = waiter;
      const queue = await this.#queueOf(request);
      if (queue.some((kv) => kv['key'] === key && kv['create_revision'] === revision)) {
        this.#waiters.pop();
        for (const call of calls) call.cancel();
        await Promise.all(both((side) => this.#until(side, key, (exists) => !exists)));
        await session.exchange({ method: 'Range', request: { key } });
      } else {
        // Nothing would show when a waiter without a key has left, so release it instead.
        await session.exchange({ method: 'DeleteRange', request: keysUnder(nameIn(request)) });
        await this.afterStep();
      }
    }
  }

  close(): void {
    this.stopObserving();
    for (const { calls } of this.#waiters) for (const call of calls) call.cancel();
  }

  async #finish(request: Request, calls: Pair<Call>): Promise<void> {
    const results = await Promise.all(both((side) => calls[side].result(this.#session.patienceMs)));
    this.#session.check(request, results);
    await this.#onResult(request, results[ETCD]);
  }

  /** The keys under a name in etcd, oldest first. */
  async #queueOf(request: Request): Promise<readonly Fields[]> {
    const range = { ...keysUnder(nameIn(request)), sort_target: 'CREATE', sort_order: 'ASCEND' };
    return children(await this.#session.ask(ETCD, { method: 'Range', request: range }), 'kvs');
  }

  async #until(side: Side, key: string, isMet: (exists: boolean) => boolean): Promise<void> {
    for (let waitedMs = 0; waitedMs < RESPONSE_MS_MAX; waitedMs += POLL_MS) {
      if (isMet('kvs' in (await this.#session.ask(side, { method: 'Range', request: { key } })))) return;
      await sleep(POLL_MS);
    }
    this.#session.fail('Lock: the key of a waiter did not appear or disappear', key);
    throw new Diverged();
  }
}
