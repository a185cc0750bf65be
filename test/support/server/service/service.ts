import type { Clock } from '#dist/base/clock.js';
import { KvraftError } from '#dist/common/errors.js';
import type { KvStateMachine } from '#dist/state/machine/machine.js';
import type { Op } from '#dist/api/ops.js';
import { LeaderContact } from '#dist/replication/replica/time/leader-contact.js';
import { defaultReplicaOptions } from '#dist/replication/replica/options.js';
import { plainPasswords } from '#dist/verification/sim/access/plain-passwords.js';
import type { WriteOutcome, WriteTerms } from '#dist/server/service/requests.js';
import { Service, type ServiceSetup } from '#dist/server/service/service.js';

/** A service over a replica of which a test supplies only the methods that it needs. */
export class TestService extends Service {
  readonly #node: { hearsLeader: boolean };
  readonly #contact: LeaderContact;

  constructor(
    clock: Clock,
    machine: KvStateMachine,
    replica: Partial<ServiceSetup['replica']> = {},
    setup: Partial<ServiceSetup> = {},
  ) {
    const error = new KvraftError('OVERLOADED', 'the test replica does not implement this method');
    const refuse = (done: (outcome: { ok: false; error: KvraftError }) => void): void =>
      clock.defer(() => done({ ok: false, error }));
    const node = { hearsLeader: true };
    const leaderContact = new LeaderContact(node, defaultReplicaOptions);
    super({
      ...{ clock, machine, passwords: plainPasswords(clock), ...setup },
      replica: {
        leaderContact,
        isLeader: true,
        logTime: replica.logTime ?? { nowMs: () => machine.stampMs, isCurrent: true },
        reserve: replica.reserve ?? { acceptsOnlyRemovals: false, refusal: '' },
        stalls: replica.stalls ?? { timeoutClockMs: (nowMs) => nowMs },
        runLong: replica.runLong ?? ((read) => read()),
        propose: (...proposal) =>
          replica.propose === undefined ? refuse(proposal[2]) : replica.propose(...proposal),
        holdState: (...hold) =>
          replica.holdState === undefined ? refuse(hold[2]) : replica.holdState(...hold),
        readLog: () => error,
        readBarrier(...barrier) {
          if (replica.readBarrier !== undefined) return replica.readBarrier(...barrier);
          clock.defer(() => barrier[1]({ ok: true, stampMs: machine.stampMs }));
        },
      },
    });
    this.#node = node;
    this.#contact = leaderContact;
  }

  /** Lets this much time pass without a leader. */
  loseLeader(durationMs = 60_000): void {
    this.#node.hearsLeader = false;
    this.#contact.pass(durationMs / defaultReplicaOptions.tickMs);
  }

  findLeader(): void {
    this.#node.hearsLeader = true;
    this.#contact.pass(1);
  }

  /** Without a principal, the server itself writes. */
  override write(
    ops: readonly Op[],
    deadlineMs: number,
    done: (outcome: WriteOutcome) => void,
    principal = this.self,
    terms?: WriteTerms,
  ): void {
    super.write(ops, deadlineMs, done, principal, terms);
  }
}
