import { isKeyOp, type BatchCommand } from '../../../api/ops.ts';
import type { OpResult, Reply } from '../../../api/replies.ts';
import { nearlyFull } from '../../../api/wire/op-failures.ts';
import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { ProposeOutcome } from '../../../replication/replica/replicator.ts';
import type { Command } from '../../../state/commands.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';
import type { Authorizer } from '../access/authorizer.ts';
import type { Gate } from '../access/gate.ts';
import type { Policy } from '../access/policy.ts';
import type { Principal } from '../access/principal.ts';
import type { Activity } from '../activity/activity.ts';
import type { AccessRequest } from '../requests.ts';
import { noteFullDisk, type Proposer } from './proposer.ts';
import { ReplyWaiters } from './reply-waiters.ts';

/** A command that a client can submit. The service adds the user and the version of the permissions that it checked. */
export type ClientCommand = Exclude<
  Command,
  { command: 'expire' | 'resume' | 'clock' | 'note-memory' | 'note-token-use' }
>;

export type CommandOutcome = ProposeOutcome<Reply> & {
  /**
   * For an executed batch: rereads its results from the session, or says why they are gone.
   */
  readonly recorded?: () => readonly OpResult[] | 'stale' | 'results-lost';
};

interface Parts {
  readonly machine: KvStateMachine;
  readonly clock: Clock;
  readonly gate: Pick<Gate, 'refusals'>;
  readonly policy: Policy;
  readonly authorizer: Authorizer;
  readonly proposer: Proposer;
  readonly activity: Activity;
  readonly logTimeMs: () => number;
}

/** Admits and proposes the commands of clients that have their own session, and those of administrators. */
export class ClientCommands {
  readonly #parts: Parts;
  readonly #replyWaiters: ReplyWaiters;

  constructor(parts: Parts) {
    const { machine, clock, logTimeMs } = parts;
    this.#parts = parts;
    this.#replyWaiters = new ReplyWaiters(clock, (session, bytes) =>
      machine.canRetry(session, bytes, logTimeMs()),
    );
  }

  /** See `Service.submit`. */
  submit(
    principal: Principal,
    command: ClientCommand,
    deadlineMs: number,
    done: (outcome: CommandOutcome) => void,
  ): void {
    const request = requestOf(command);
    const propose = (denial: KvraftError | null): void => {
      const error = denial ?? this.#spaceRefusal(command);
      if (error !== null) return done({ ok: false, error });
      if (command.command === 'batch' && this.#isWindowFull(command))
        return done({ ok: true, result: { status: 'window-full' } });
      const { userId } = principal;
      const ended = (outcome: ProposeOutcome<Reply>): void => {
        const { guard } = principal;
        if (!outcome.ok) {
          if (command.command === 'batch') noteFullDisk(outcome.error, command.ops, principal);
          return guard.run(done, outcome);
        }
        const { result } = outcome;
        // A lagging server may not have known the client's user. The first user to write in that session would own it.
        const hasWrongOwner = result.status === 'registered' && principal.userId !== userId;
        if (result.status === 'access-changed' || hasWrongOwner) {
          // The command must be repeated. It was counted and audited, so only its permissions are checked again.
          if (this.#parts.policy.denial(principal, request) === null) guard.run(propose, null);
          else this.#parts.authorizer.authorize(principal, request, deadlineMs, propose);
        } else if (result.status === 'ok' && command.command === 'batch') {
          this.#report(command, result.results, principal);
          const { session, number } = command;
          const { neededBytes, results } = result;
          if (neededBytes === undefined || results[0]?.status !== 'deferred')
            guard.run(done, { ok: true, result, recorded: this.#recorded(session, number) });
          else this.#replyWaiters.add(session, neededBytes, deadlineMs, () => guard.run(done, outcome));
        } else if (result.status === 'window-full') {
          guard.run(done, { ok: false, error: undecided() });
        } else guard.run(done, outcome);
      };
      this.#parts.proposer.propose(this.#signed(command, principal), deadlineMs, ended, undefined, principal);
    };
    const { policy, authorizer } = this.#parts;
    if (command.command !== 'batch' || !policy.hasUnknownLease(command.ops))
      return authorizer.authorize(principal, request, deadlineMs, propose);
    authorizer.catchUp(deadlineMs, (error) =>
      principal.guard.run(propose, error ?? this.#parts.authorizer.check(principal, request)),
    );
  }

  #spaceRefusal(command: ClientCommand): KvraftError | null {
    const { machine, proposer } = this.#parts;
    if (command.command === 'batch') return proposer.spaceRefusal(command.ops);
    // A restore bypasses the transactions that enforce the space reserve and the alarms.
    const isBlock = command.command === 'restore-block';
    const isStart =
      command.command === 'restore-begin' ||
      (command.command === 'restore-prepare' && command.step !== 'release');
    if (!isBlock && !isStart) return null;
    return machine.alarms.active.length > 0 || (isBlock && machine.isNearlyFull) ? nearlyFull() : null;
  }

  #isWindowFull({ session, number, lowest }: BatchCommand): boolean {
    return this.#parts.machine.preview(session, number, lowest) === 'window-full';
  }

  /** Adds what the state machine needs to detect a change of permissions. */
  #signed(command: ClientCommand, principal: Principal): Command {
    const { machine, clock, policy, proposer } = this.#parts;
    const { version } = machine.access;
    const user = principal.userId;
    switch (command.command) {
      case 'batch': {
        principal.session = command.session;
        const ops = proposer.signed(policy.withoutUnknownLeases(command.ops), principal);
        if (version > 0) return { ...command, ops, access: { user, version } };
        return ops === command.ops ? command : { ...command, ops };
      }
      case 'keep-alive':
      case 'register':
      case 'end-session':
        return user === 0 ? command : { ...command, user };
      case 'note-backup': {
        // The newest time is kept forever, so one in the future would silence the alert for missing backups.
        const takenAtMs = Math.min(command.takenAtMs, Math.floor(clock.wallMs()));
        return { ...command, takenAtMs, ...(version > 0 && { access: version }) };
      }
      default:
        return version === 0 ? command : { ...command, access: version };
    }
  }

  /** Reports an executed batch for diagnosis, the audit log and the rate quotas. */
  #report({ ops }: BatchCommand, results: readonly OpResult[], principal: Principal): void {
    const { activity, gate, proposer } = this.#parts;
    activity.begin();
    activity.wrote(principal, ops, results, 0);
    gate.refusals.recordResults(ops, results, principal);
    if (!ops.every(isKeyOp)) proposer.observe(ops, results, principal);
  }

  /** A separate method, so that the closure does not keep the batch's operations in memory. */
  #recorded(session: number, number: number): NonNullable<CommandOutcome['recorded']> {
    const { machine } = this.#parts;
    return () =>
      machine.recordedResults(session, number) ??
      (machine.preview(session, number, 1) === 'stale' ? 'stale' : 'results-lost');
  }
}

function requestOf(command: ClientCommand): AccessRequest {
  switch (command.command) {
    case 'batch': {
      const { ops, fence } = command;
      return { type: 'write', ops, terms: fence && { fence } };
    }
    case 'register':
    case 'keep-alive':
    case 'end-session':
      return { type: 'any', usesLog: true };
    case 'note-backup':
    case 'note-archive':
    case 'note-backups':
      return { type: 'admin', action: 'backup-taken', target: '', isStep: true };
    case 'restore-prepare':
      return { type: 'admin', action: command.command, target: command.step };
    default: {
      const name = command.command;
      const target = name === 'compact' ? String(command.version) : '';
      return { type: 'admin', action: name, target, isStep: name === 'restore-block' };
    }
  }
}

/**
 * The error for a batch that the state machine has refused as `window-full`. The log can hold a second copy of the proposal, which
 * would execute if there is space by then, so the client must repeat the batch under the same number.
 */
const undecided = (): KvraftError =>
  new KvraftError('OVERLOADED', 'the sessions have too many unacknowledged replies', {
    outcome: 'unknown',
    retryable: true,
  });
