/**
 * Creates the components of a replica and connects them. `replica.ts` drives them. Some constructors draw random numbers,
 * so a change of their order changes what every seed of the simulator does.
 */
import { assert } from '../../base/assert.ts';
import type { StateMachine } from '../../common/state-machine.ts';
import { EntryApplier } from './apply/entry-applier.ts';
import { isBehind, mustWaitForStore, Unapplied } from './apply/unapplied.ts';
import type { Core, EngineParts, Loop, ReplicaEngine } from './engines/replica-engine.ts';
import { Fitness } from './fitness/fitness.ts';
import { Health } from './fitness/health.ts';
import { Damage } from './integrity/damage.ts';
import { StateHashes } from './integrity/state-hashes.ts';
import type { Verdicts } from './integrity/verdicts.ts';
import { LogWriter } from './log/log-writer.ts';
import { SlicedCommands } from './log/sliced-commands.ts';
import type { StoredLog } from './log/stored-log.ts';
import { ClusterRelease } from './members/cluster-release.ts';
import { MemoryReports } from './members/memory-reports.ts';
import { committedTimeline, extendTimeline } from './members/timeline.ts';
import { PeerHandler, type LoopControl } from './peer-handler.ts';
import { Requests } from './requests/requests.ts';
import { StateHolds } from './requests/state-holds.ts';
import { SnapshotTraffic } from './snapshots/snapshot-traffic.ts';
import { LaggingFollowers } from './space/lagging-followers.ts';
import { LogCompaction } from './space/log-compaction.ts';
import { SlowestFollower } from './space/slowest-follower.ts';
import { SpaceReserve } from './space/space-reserve.ts';
import { LongWork } from './stalls/long-work.ts';
import { Stalls } from './stalls/stalls.ts';
import { LeaderContact } from './time/leader-contact.ts';
import { LogTime, TimeBroadcaster } from './time/log-time.ts';
import { Traces } from './traces/traces.ts';

export interface ReplicaParts<Result> extends EngineParts {
  readonly node: Core;
  readonly verdicts: Verdicts;
  readonly storedLog: StoredLog;
  readonly machine: StateMachine<Result>;
}

interface LoopHooks extends LoopControl {
  /** Ends all replication. */
  readonly exclude: () => void;
}

export type Components<Result, Engine extends ReplicaEngine> = Readonly<
  ReturnType<typeof assemble<Result, Engine>>
>;

export function assemble<Result, Engine extends ReplicaEngine>(
  parts: ReplicaParts<Result>,
  loop: LoopHooks,
  engineOf: (loop: Loop) => Engine,
) {
  const { node, machine, clock, prng, store, options } = parts;
  const schedule = (): void => {
    loop.ticks.wake();
    loop.schedule();
  };
  const waitsForStore = (): boolean => mustWaitForStore(parts, reserve.backlogBytesMax);
  /** Only the leader of a bootstrapped cluster accepts proposals, and only while its store and the disks keep up. */
  const mayPropose = (): boolean => {
    const isReady = engine.clusterId !== '' && !requests.clockKeeper.isHolding && !reserve.holdsProposals;
    return node.role === 'leader' && isReady && !isBehind(parts, reserve.backlogBytesMax);
  };

  const damage = new Damage(parts, loop);
  const hashes = new StateHashes(machine);
  // A quarantined server learns of no changes, so its clients' streams must end as they do without a leader.
  const contact = {
    get hearsLeader(): boolean {
      return node.hearsLeader && !damage.isQuarantined;
    },
  };
  const leaderContact = new LeaderContact(contact, options);
  const writer = new LogWriter(parts);
  const logTime = new LogTime(clock, node.lastStampMs);
  const slowest = new SlowestFollower(parts);
  const timeBroadcaster = new TimeBroadcaster({
    ...parts,
    logTime,
    intervalMs: options.electionTimeoutMs,
    slowestIndex: () => slowest.announce(),
  });
  const traces = new Traces(parts);
  const stalls = new Stalls(parts);

  // The path of a request.
  const voters = (): Engine['voters'] => engine.voters;
  const sliced = new SlicedCommands(store);
  const requests: Requests<Result> = new Requests(parts, {
    ...{ sliced, stalls, logTime, traces, mayPropose, schedule },
    voters,
    isMigrated: () => release.isMigrated,
    foundingIndex: () => release.foundingIndex,
    sizeRefusal: (bytes) => reserve.sizeRefusal(bytes),
    unwritableVoters: () => fitness.unwritableVoters(voters),
    uncommittedBytesMax: () => reserve.backlogBytesMax,
  });
  const applier = new EntryApplier({
    machine,
    sliced,
    observer: requests,
    confOf: ({ index }) => node.confStateAt(index),
    runLong: (work, isLarge) => longWork.heartbeats.during(work, isLarge),
    upgrade: (record, stampMs) => {
      assert(
        record.release <= release.needs.release,
        'the directory is marked with a release before it is used',
      );
      release.apply(record, stampMs);
    },
    applyOther: (entry, record) => engine.execute?.(entry, record),
  });
  const unapplied = new Unapplied(parts, (entry) => {
    applier.apply(entry);
    extendTimeline(store, entry);
    hashes.applied(entry.index);
  });
  const holds = new StateHolds(parts, (...read) => requests.readBarrier(...read), schedule);

  // The engine, and what keeps the cluster running.
  const append = (data: Uint8Array): number | null => {
    const index = node.propose(data, logTime.nowMs());
    return typeof index === 'number' ? index : null;
  };
  const release = new ClusterRelease({ ...parts, append });
  const firstTransfer = prng.below(2 ** 21) * 2 ** 32;
  const snapshots = new SnapshotTraffic({
    ...parts,
    ...{ release, firstTransfer, onChange: schedule },
    timeline: () => committedTimeline(store, node),
    onDiverged: (leader) => damage.excludeDiverged(leader),
  });
  const compaction = new LogCompaction({ ...parts, snapshots, slowest, reserve: () => reserve });
  const diskStalledMs = (): number => longWork.diskStalledMs;
  const fitness = new Fitness(parts, { damage, diskStalledMs, waitsForStore });
  const health = new Health(parts, fitness);
  const engine = engineOf({ requests, logTime, release, damage, schedule, fitness, waitsForStore });
  const longWork: LongWork = new LongWork(parts, {
    ...{ engine, stalls, schedule, onProgress: loop.onProgress },
    logTimeMs: () => logTime.nowMs(),
    onEnd: () => requests.reportStall(),
  });
  const followers = new LaggingFollowers({ ...parts, snapshots, compaction });
  const reserve: SpaceReserve = new SpaceReserve(parts, { engine, followers });
  const memoryReports = new MemoryReports(parts, requests);

  // The callbacks of the log and the store.
  parts.storedLog.onDamage = (error, firstIndex, lastIndex) => {
    // The state cannot advance past a damaged entry that it has yet to apply.
    if (firstIndex > store.position.index) store.fail(error);
    damage.report(error);
    compaction.discardThrough(lastIndex);
  };
  const { beforeFreeze, onCheckpoint } = store;
  store.beforeFreeze = (bytesMax) => {
    sliced.save();
    return beforeFreeze(bytesMax);
  };
  store.onCheckpoint = () => {
    onCheckpoint();
    schedule();
  };
  const { heartbeats } = longWork;
  store.onAccess = () => heartbeats.step();

  const components = {
    ...{ damage, hashes, leaderContact, writer, logTime, timeBroadcaster, traces, stalls },
    ...{ sliced, requests, applier, unapplied, holds, slowest },
    ...{ release, snapshots, compaction, fitness, health, engine, longWork, reserve, memoryReports },
  };
  return { peers: new PeerHandler(parts, { ...loop, ...components }), ...components };
}
