import { assert } from '#dist/base/assert.js';
import { Link } from '#dist/client/link.js';
import { WriteBatch } from '#dist/client/write-call.js';
import { decodeCommand, encodeCommand } from '#dist/state/commands.js';
import { Sessions } from '#dist/state/sessions/sessions.js';
import { NO_CONF } from '#dist/replication/raft/config.js';
import { CoreState } from '#dist/replication/raft/core-state.js';
import { RawNode } from '#dist/replication/raft/raw-node.js';
import { Raft } from '#dist/replication/raft/raft.js';
import { ReadLease } from '#dist/replication/raft/read-lease.js';
import { AskedReads, ReadOnly } from '#dist/replication/raft/read-only.js';
import type { MemberId } from '#dist/replication/raft/types.js';
import { Proposals } from '#dist/replication/replica/requests/proposals.js';
import { RaftEngine } from '#dist/replication/replica/engines/raft-engine.js';
import { VoteHold } from '#dist/replication/replica/engines/vote-hold.js';
import { Reads } from '#dist/replication/replica/requests/reads.js';
import { scenarios, type Scenario } from '#dist/verification/sim/scenarios/index.js';
import { all, onStart, patch, patchGetter } from './patch.ts';
import type { Sabotage } from './sabotage.ts';
import { roughWorld } from './world.ts';

/** Counts a duplicated vote as the vote of a member that has not responded. */
class RepeatedVotes extends Map<MemberId, boolean> {
  readonly #voters: readonly MemberId[];

  constructor(voters: readonly MemberId[]) {
    super();
    this.#voters = voters;
  }

  override has(from: MemberId): boolean {
    const silent = this.#voters.find((voter) => !super.has(voter));
    if (super.get(from) === true && silent !== undefined) this.set(silent, true);
    return super.has(from);
  }
}

const scenarioOf = (name: string): Scenario => {
  const scenario = scenarios.find((each) => each.name === name);
  assert(scenario !== undefined, `unknown scenario: ${name}`);
  return scenario;
};

/** Long delays let candidates compete for a term, and most of their votes arrive twice. */
const contestedElections = {
  ...roughWorld,
  servers: 5,
  network: { ...roughWorld.network!, delayMsMax: 30, repetition: 0.7 },
};

/** Injected bugs in Raft and the replica. */
export const raftSabotages: readonly Sabotage[] = [
  {
    name: 'commit entries of an earlier term by counting replicas (figure 8)',
    seedsMax: 1,
    scenario: scenarioOf('Figure8'),
    apply: () =>
      patch(Raft.prototype, 'maybeCommit', (maybeCommit) => {
        return function (this: Raft) {
          const index = this.tracker.committedIndex(this.conf, this.persistedIndex);
          if (this.log.termAt(index) === this.term) maybeCommit.call(this);
          else this.commitTo(index);
        };
      }),
  },
  {
    name: 'answer reads without asking a quorum',
    seedsMax: 1,
    scenario: scenarioOf('IsolatedLeader'),
    apply: () => patch(ReadOnly.prototype, 'acknowledgedBy', () => () => true),
  },
  ...['ReadLeaseTransfer', 'ReadLeaseFalseAlarm'].map((name) => ({
    name: `vote during a read lease, in ${name}`,
    seedsMax: 3,
    scenario: scenarioOf(name),
    apply: () => patchGetter(VoteHold.prototype, 'isActive', () => () => false),
  })),
  {
    name: 'let the election timers run during a read lease',
    seedsMax: 3,
    scenario: scenarioOf('ReadLeaseFailover'),
    apply: () =>
      patch(RaftEngine.prototype, 'pass', () => {
        return function (this: RaftEngine, ticks) {
          for (let tick = 0; tick < ticks; tick++) this.node.tick();
        };
      }),
  },
  {
    name: 'forget a granted read lease in a restart',
    seedsMax: 3,
    scenario: scenarioOf('ReadLeaseRestartedVoters'),
    apply: () =>
      patch(RaftEngine.prototype, 'start', (start) => {
        return function (this: RaftEngine) {
          const undo = patch(VoteHold.prototype, 'begin', () => () => undefined);
          start.call(this);
          undo();
        };
      }),
  },
  {
    name: 'let a read lease outlast a pause',
    seedsMax: 3,
    scenario: scenarioOf('ReadLeasePausedLeader'),
    apply: () =>
      patch(ReadLease.prototype, 'leftMs', (leftMs) => {
        return function (this: ReadLease, nowMs, conf) {
          return leftMs.call(this, nowMs - 1_000, conf);
        };
      }),
  },
  {
    name: 'keep a read lease through a membership change',
    seedsMax: 3,
    scenario: scenarioOf('ReadLeaseSoleVoter'),
    apply: () =>
      all(
        patch(ReadLease.prototype, 'request', (request) => {
          return function (this: ReadLease) {
            request.call(this, NO_CONF);
          };
        }),
        patch(ReadLease.prototype, 'leftMs', (leftMs) => {
          return function (this: ReadLease, nowMs) {
            return leftMs.call(this, nowMs, NO_CONF);
          };
        }),
      ),
  },
  {
    name: 'begin a term without a no-op entry',
    seedsMax: 1,
    scenario: scenarioOf('ReadBeforeNoOp'),
    apply: () =>
      all(
        patch(CoreState.prototype, 'appendOwn', (appendOwn) => {
          return function (this: CoreState, type, data, stampMs) {
            const isNoOp = type === 'normal' && data.length === 0;
            return isNoOp ? this.log.lastIndex : appendOwn.call(this, type, data, stampMs);
          };
        }),
        patchGetter(Raft.prototype, 'commitIsKnown', () => () => true),
      ),
  },
  {
    name: 'reuse a read index after a leader change',
    seedsMax: 1,
    scenario: scenarioOf('ReadBeforeNoOp'),
    apply: () =>
      patch(ReadOnly.prototype, 'add', (add) => {
        return function (this: ReadOnly, read, commitIsKnown, commitIndex) {
          // The commit index from before the election stands in for a read index that an earlier leader gave out.
          return add.call(this, read, true, commitIsKnown ? commitIndex : read.minIndex);
        };
      }),
  },
  {
    name: "use an earlier leader's read index for a later read",
    // In about half of the seeds the reader itself is elected, and needs no read index from another server.
    seedsMax: 5,
    scenario: scenarioOf('LateReadIndexAnswer'),
    apply: () =>
      all(
        patch(RawNode.prototype, 'step', (step) => {
          return function (this: RawNode, message) {
            const isAnswer = message.type === 'ReadIndexResponse';
            step.call(this, isAnswer ? { ...message, term: this.term } : message);
          };
        }),
        patch(AskedReads.prototype, 'take', () => () => true),
        patch(Reads.prototype, 'confirm', (confirm) => {
          return function (this: Reads, state, nowMs) {
            // Confirm the newest request, whichever one the response was for.
            this.takeBackAll();
            if (this.hasUnasked) confirm.call(this, { ...state, context: this.ask(0) }, nowMs);
          };
        }),
      ),
  },
  {
    name: 'stamp entries by the wall clock',
    seedsMax: 1,
    scenario: scenarioOf('LeadersAnHourApart'),
    apply: () =>
      onStart(({ open: { replica }, process }) => {
        const { node } = replica;
        const propose = node.propose.bind(node);
        node.propose = (data) =>
          propose(data, Math.max(node.lastStampMs, Math.floor(process.clock.wallMs())));
      }),
  },
  {
    name: 'change the membership before an entry of the term is committed',
    seedsMax: 1,
    scenario: scenarioOf('TwoLeadersChangeMembership'),
    apply: () =>
      patch(RawNode.prototype, 'proposeConfChange', (propose) => {
        return function (this: RawNode, change, stampMs) {
          const undo = patchGetter(Raft.prototype, 'commitIsKnown', () => () => true);
          try {
            return propose.call(this, change, stampMs);
          } finally {
            undo();
          }
        };
      }),
  },
  {
    name: 'count a duplicated vote twice',
    seedsMax: 20,
    world: contestedElections,
    apply: () =>
      patch(Raft.prototype, 'becomeCandidate', (becomeCandidate) => {
        return function (this: Raft) {
          becomeCandidate.call(this);
          this.votes = new RepeatedVotes(this.conf.voters);
        };
      }),
  },
  {
    name: 'give a retried request a new sequence number',
    seedsMax: 20,
    world: roughWorld,
    apply: () => {
      const sent = new WeakSet<Uint8Array>();
      return patch(Proposals.prototype, 'takeUnsent', (takeUnsent) => {
        return function (this: Proposals<unknown>, nowMs) {
          return takeUnsent.call(this, nowMs).map(({ id, command }) => {
            const again = sent.has(command);
            sent.add(command);
            return { id, command: again ? renumbered(command) : command };
          });
        };
      });
    },
  },
  {
    name: "give the typed client's retried request a new sequence number",
    seedsMax: 10,
    world: { ...roughWorld, clients: 1, typedClients: 3 },
    apply: () => {
      const sent = new WeakSet<object>();
      return patch(Link.prototype, 'send', (send) => {
        return function (this: Link, request, ...rest) {
          const again = request.type === 'batch' && sent.has(request.ops);
          if (request.type === 'batch') sent.add(request.ops);
          const changed = again ? { ...request, number: request.number + 500 } : request;
          return Reflect.apply(send, this, [changed, ...rest]);
        };
      });
    },
  },
  {
    name: 'never evict a session before it expires',
    seedsMax: 1,
    scenario: scenarioOf('ClientsThatNeverClose'),
    apply: () =>
      patch(Sessions.prototype, 'register', (register) => {
        return function (this: Sessions, stampMs) {
          return register.call(this, stampMs);
        };
      }),
  },
  {
    name: 'assume that a write whose session is gone was never executed',
    seedsMax: 1,
    scenario: scenarioOf('CutOffClient'),
    apply: () => patchGetter(WriteBatch.prototype, 'mayBeApplied', () => () => false),
  },
  {
    name: 'ignore that a snapshot may contain a pending proposal',
    seedsMax: 1,
    scenario: scenarioOf('RetryOfWhatIsForgotten'),
    apply: () => patch(Proposals.prototype, 'replacedState', () => () => undefined),
  },
  {
    name: 'apply an atomic batch partially',
    seedsMax: 2,
    world: { ...roughWorld, clients: 1, typedClients: 2 },
    apply: () =>
      onStart(({ open: { machine } }) => {
        const apply = machine.apply.bind(machine);
        machine.apply = (bytes, stampMs) => {
          const command = decodeCommand(bytes);
          const isBatch = command?.command === 'batch';
          return apply(isBatch ? encodeCommand({ ...command, atomic: false }) : bytes, stampMs);
        };
      }),
  },
];

function renumbered(command: Uint8Array): Uint8Array {
  const decoded = decodeCommand(command);
  if (decoded?.command !== 'batch') return command;
  return encodeCommand({ ...decoded, number: decoded.number + 1_000 });
}
