import type { Clock } from '../../../base/clock.ts';
import type { KvraftError } from '../../../common/errors.ts';
import type { AccessRequest } from '../requests.ts';
import type { GateSetup } from './gate.ts';
import type { Policy } from './policy.ts';
import type { Principal } from './principal.ts';

type Done = (error: KvraftError | null) => void;

/** Runs the policy, and confirms its refusals: a lagging server may not know a new user, permission or release yet. */
export class Authorizer {
  readonly #policy: Policy;
  readonly #clock: Clock;
  readonly #readBarrier: GateSetup['readBarrier'];

  constructor(policy: Policy, clock: Clock, readBarrier: GateSetup['readBarrier']) {
    this.#policy = policy;
    this.#clock = clock;
    this.#readBarrier = readBarrier;
  }

  /** Returns null if the local state admits the request. A refusal is counted and audited. */
  check(principal: Principal, request: AccessRequest): KvraftError | null {
    return this.#policy.decide(principal, request, true);
  }

  /** Calls back at once if the request is admitted. */
  authorize(principal: Principal, request: AccessRequest, deadlineMs: number, done: Done): void {
    const refusal = this.#policy.decide(principal, request, false);
    if (refusal === null) return done(null);
    this.confirm(refusal, deadlineMs, (error) =>
      principal.guard.run(done, error ?? this.check(principal, request)),
    );
  }

  /** Calls back once `check` can make a refusal final. */
  confirm(refusal: KvraftError, deadlineMs: number, done: Done): void {
    if (refusal.code === 'QUOTA_EXCEEDED' || refusal.code === 'TOO_LARGE')
      this.#clock.defer(() => done(null));
    else this.catchUp(deadlineMs, done);
  }

  /** Calls back once this server has applied every write that was acknowledged before this call. */
  catchUp(deadlineMs: number, done: Done): void {
    this.#readBarrier(deadlineMs, (outcome) => done(outcome.ok ? null : outcome.error));
  }
}
