/** Bugs that the simulation must find. The first four are the rules of release 6. */
import { Witness } from '#dist/operations/redis-sentinel/witness.js';
import { RawNode } from '#dist/replication/raft/raw-node.js';
import { Histories } from '#dist/replication/replica/integrity/histories.js';
import { defaultReplicaOptions } from '#dist/replication/replica/options.js';
import type { Decision } from '#dist/server/members/joiner/decide.js';
import { Joiner } from '#dist/server/members/joiner/joiner.js';
import type { Answer, Local } from '#dist/server/members/joiner/standing.js';
import { ChangedFiles } from '#dist/server/members/replicaof/changed-files.js';
import { LocalMember } from '#dist/server/members/replicaof/local-member.js';
import { ReplicaSource } from '#dist/server/members/replicaof/replica-source.js';
import { Server } from '#dist/server/runtime/server.js';
import { all, patch, type Undo } from '../sim/sabotage/patch.ts';
import { INCIDENTS } from './incidents.ts';
import { SENTINEL_INCIDENTS } from './sentinel-incidents.ts';
import { Sentinel } from './sentinel.ts';
import { OPTIONS } from './server.ts';
import type { Focus } from './simulation.ts';

export interface Sabotage {
  readonly name: string;
  readonly apply: () => Undo;
  /** What the simulation reports. */
  readonly failure: RegExp;
  /** The runs that find it soonest. */
  readonly focus: Focus;
}

/** Runs after a source has received each decision. */
const onDecision = (act: (source: ReplicaSource, decision: Decision, own: Local) => void): Undo =>
  patch(ReplicaSource.prototype, 'report', (report) => {
    return function (this: ReplicaSource, decision, own) {
      report.call(this, decision, own);
      act(this, decision, own);
    };
  });

const onAnswer = (change: (answer: Answer) => Answer): Undo =>
  patch(Joiner.prototype, 'hear', (hear) => {
    return function (this: Joiner, key, answer, ageMs) {
      hear.call(this, key, answer && change(answer), ageMs);
    };
  });

const onLocal = (change: (own: Local, server: Server) => Local): Undo =>
  patch(Server.prototype, 'local', (local) => {
    return function (this: Server) {
      return change(local.call(this), this);
    };
  });

/** Founds a new cluster once the condition has held for two seconds. */
function recoversWhen(condition: (decision: Decision, own: Local) => boolean): Undo {
  const sinceMs = new WeakMap<ReplicaSource, number>();
  return onDecision((source, decision, own) => {
    const nowMs = source.member.parts.clock.monotonicMs();
    if (!condition(decision, own) || !sinceMs.has(source)) sinceMs.set(source, nowMs);
    if (nowMs - sinceMs.get(source)! < 2_000) return;
    sinceMs.delete(source);
    void source.found();
  });
}

const followsWithoutProof = (): Undo => onAnswer((answer) => ({ ...answer, isChosen: true }));

const PLAIN = { isCache: false, hasCount: false, replicasMin: 0, size: 3, writeEveryMs: 300 };
const NO_SIGN = { ...PLAIN, hasNames: false, hasSign: false };

const PAIR = { ...PLAIN, size: 2, sentinels: 3 };

const TWO_MASTERS = /serves a read without/;
const LOST = /without proof|is not served/;

export const sabotages: readonly Sabotage[] = [
  {
    name: 'a young cluster with keys yields to a claim',
    apply: () =>
      onLocal((own, server) =>
        own.serverId === 0 && (server.status().uptimeMs ?? 0) < 5_000
          ? { ...own, isUnused: true, hasPendingEntries: false }
          : own,
      ),
    failure: LOST,
    focus: { ...NO_SIGN, incident: INCIDENTS.strays },
  },
  {
    name: 'a member loads changed files unasked',
    apply: () =>
      onDecision(({ member }, decision) => {
        const isPrimary = member.parts.config.primary === null && member.record.stage === 'member';
        if (isPrimary && decision.step === 'refuse' && decision.conflict === 'changed-files')
          member.restart(() => member.parts.files.choose());
      }),
    failure: LOST,
    focus: { ...PLAIN, incident: INCIDENTS.rollback },
  },
  {
    name: 'a spare recovers alone, and superseded servers follow without proof',
    apply: () =>
      all(
        recoversWhen(
          (decision, { electorates, serverId }) =>
            decision.step === 'refuse' &&
            decision.conflict === 'lost-majority' &&
            !electorates.flat().includes(serverId),
        ),
        followsWithoutProof(),
      ),
    failure: LOST,
    focus: { ...PLAIN, size: 2, incident: INCIDENTS.growth },
  },
  {
    name: 'terms are used again, and histories are not compared',
    apply() {
      Object.assign(OPTIONS, { termStepMax: 1 });
      return all(
        () => Object.assign(OPTIONS, { termStepMax: defaultReplicaOptions.termStepMax }),
        patch(Histories.prototype, 'compare', () => () => null),
      );
    },
    failure: /is not served|different states|has lost write/,
    focus: { ...PLAIN, size: 2, incident: INCIDENTS.olderCopy },
  },
  {
    name: 'a superseded server follows without proof',
    apply: followsWithoutProof,
    failure: LOST,
    focus: { ...PLAIN, incident: INCIDENTS.recovery },
  },
  {
    name: 'a load also discards what the earlier cluster acknowledges after the command',
    apply: followsWithoutProof,
    failure: LOST,
    focus: { ...PLAIN, incident: INCIDENTS.loadAlone },
  },
  {
    name: 'an empty primary does not wait',
    apply: () =>
      onDecision((source) => {
        source.isDelaying = false;
        source.onChange();
      }),
    failure: /the servers wait after/,
    focus: { ...PLAIN, hasSign: true, incident: INCIDENTS.emptyPrimary },
  },
  {
    name: 'a server does not check its data again after it has stopped',
    apply: () =>
      patch(ReplicaSource.prototype, 'rebuild', (rebuild) => {
        return function (this: ReplicaSource, decision) {
          return rebuild.call(this, decision, () => true);
        };
      }),
    failure: LOST,
    focus: { ...NO_SIGN, size: 2, writeEveryMs: 5_000, incident: INCIDENTS.strays },
  },
  {
    name: 'a cache heals without a confirmation of the loss',
    apply: () =>
      recoversWhen(
        (_, { isCache, stage, hasLeader }) => isCache === true && stage === 'member' && hasLeader !== true,
      ),
    failure: /second cluster/,
    focus: { ...PLAIN, isCache: true, incident: INCIDENTS.recovery },
  },
  {
    name: 'a primary does not wait for the replicas of KVRAFT_REPLICAS',
    apply: () =>
      patch(ReplicaSource.prototype, 'start', (start) => {
        return function (this: ReplicaSource) {
          Object.assign(this.member.parts.config.wait, { replicas: 0 });
          start.call(this);
        };
      }),
    failure: /second cluster/,
    focus: { ...PLAIN, hasCount: true, incident: INCIDENTS.movingReplica },
  },
  {
    name: "a server ignores Redis's changed files",
    apply: () =>
      patch(ChangedFiles.prototype, 'compareWith', () => {
        return function (this: ChangedFiles) {
          return this.dismiss(false);
        };
      }),
    failure: LOST,
    focus: { ...PLAIN, incident: INCIDENTS.rollback },
  },
  {
    name: 'a former sole voter does not compare its history with that of its callers',
    apply: () => patch(ReplicaSource.prototype, 'timeline', () => () => undefined),
    failure: /is not served|different states/,
    focus: { ...PLAIN, size: 2, incident: INCIDENTS.formerVoter },
  },
  {
    name: 'a leader trusts its connection to a machine that has lost power',
    apply: () => onLocal((own) => ({ ...own, silent: [] })),
    failure: /the servers wait after/,
    focus: { ...NO_SIGN, incident: INCIDENTS.lostVolume },
  },
  {
    name: 'an invited primary does not learn its own address',
    apply: () =>
      patch(LocalMember.prototype, 'noteHost', (noteHost) => {
        return function (this: LocalMember, host) {
          if (this.parts.config.primary !== null || this.record.stage === 'member') noteHost.call(this, host);
        };
      }),
    failure: /the servers wait/,
    focus: { ...NO_SIGN, incident: INCIDENTS.lossDuringJoin },
  },
  {
    name: 'a cache never heals',
    apply: () => onAnswer((answer) => ({ ...answer, isCache: false })),
    failure: /the servers wait after a cache/,
    focus: { ...PLAIN, isCache: true, incident: INCIDENTS.lostCache },
  },
  {
    name: 'a Sentinel keeps its id, and forgets its grants',
    apply: () =>
      patch(Sentinel.prototype, 'start', (start) => {
        return function (this: Sentinel) {
          this.saved &&= { ...this.saved, grants: [] };
          start.call(this);
        };
      }),
    failure: TWO_MASTERS,
    focus: { ...PAIR, incident: SENTINEL_INCIDENTS.split },
  },
  {
    name: 'a Sentinel grants an epoch to both servers',
    apply: () =>
      patch(Witness.prototype, 'visit', (visit) => {
        return async function (this: Witness, clusterId, ask) {
          const { claim } = await visit.call(this, clusterId, ask);
          const grant = claim && { member: claim.member, epoch: claim.lastEpoch };
          return visit.call(this, clusterId, (report) => ask({ ...report, grant: grant ?? report.grant }));
        };
      }),
    failure: TWO_MASTERS,
    focus: { ...PAIR, incident: SENTINEL_INCIDENTS.split },
  },
  {
    name: 'a third voter is added in a single step, of which the second one need not know',
    apply: () =>
      patch(RawNode.prototype, 'proposeConfChange', (propose) => {
        return function (this: RawNode, change, stampMs) {
          this.allowsTakeover = () => false;
          return propose.call(this, change, stampMs);
        };
      }),
    failure: TWO_MASTERS,
    focus: { ...PAIR, incident: SENTINEL_INCIDENTS.growth },
  },
];
