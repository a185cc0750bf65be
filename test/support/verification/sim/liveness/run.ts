import type { EngineName } from '#dist/replication/replica/members/identity.js';
import { defaultPrimaryBackupTimings, defaultReplicaOptions } from '#dist/replication/replica/options.js';
import { PrimaryBackupStage } from '#dist/verification/sim/primary-backup/stage.js';
import { playOn, type ScenarioResult } from '#dist/verification/sim/scenarios/scenario.js';
import { Stage } from '#dist/verification/sim/scenarios/stage.js';
import type { LastingFault, LivenessStage, Scene, Server } from './lasting-fault.ts';
import { endQuarantines } from './quarantines.ts';
import { Writer } from './writer.ts';

/** How long the service is checked after the recovery. It includes a reset of a blocked connection. */
const STEADY_MS_MIN = 12_000;
/** About 10 kB per second, in messages that exceed an Ethernet packet. */
const PROBES = { name: 'probe', intervalMs: 200, valueBytes: 2_000, keys: 16 };

export const enginesOf = (fault: LastingFault): readonly EngineName[] =>
  fault.engines ?? ['raft', 'primary-backup'];

/** Injects a fault into a cluster with production timeouts, and checks its progress while the fault lasts. */
export function runLastingFault(
  fault: LastingFault,
  engine: EngineName,
  seed: number,
  onLine: ((line: string) => void) | null = null,
): ScenarioResult {
  const world = {
    servers: 3,
    mixesReleases: false,
    replica: { ...defaultReplicaOptions, ...fault.replica },
    kvLimits: {},
    // Starting a segment takes several syncs, so small segments would dominate the latency on slow disks.
    segmentBytes: 16_777_216,
    checkpointBytes: 262_144,
    requestTimeoutMs: 30_000,
    clientTimeoutMs: 31_000,
  };
  const stage =
    engine === 'raft'
      ? new Stage(seed, world, onLine)
      : new PrimaryBackupStage(seed, { ...world, ...defaultPrimaryBackupTimings, viewServers: 3 }, onLine);
  return playOn(stage, () => {
    const scene = warmUp(stage);
    const disks = scene.machines.map(({ disk }) => ({ disk, healthy: { ...disk.faults } }));
    checkProgress(scene, fault);
    endQuarantines(scene);
    for (const { disk, healthy } of disks) Object.assign(disk.faults, healthy);
  });
}

/** Starts the clients whose histories are checked at the end, and lets the healthy cluster serve them. */
function warmUp(stage: LivenessStage): Scene {
  stage.leader();
  stage.clients.append({ clients: 2, thinkMs: 500 });
  stage.run(2_000 + stage.prng.below(1_000));
  const leader = stage.leader();
  const follower =
    stage instanceof PrimaryBackupStage
      ? stage.pair().backup
      : (stage.others(leader)[stage.prng.below(2)] as Server);
  const third = stage.others(leader, follower)[0] as Server;
  return { stage, machines: stage.cluster.machines, leader, follower, third };
}

function checkProgress(scene: Scene, fault: LastingFault): void {
  const { stage } = scene;
  const { excused, recoveryMs, latencyMs, keepsTerm = false } = fault;
  const servers = excused === undefined ? stage.servers : stage.others(scene[excused]);
  const termBefore = termOf(servers);
  stage.say(`lasting fault: ${fault.name}`);
  fault.inject(scene);

  const writer = new Writer(stage, { ...PROBES, servers });
  stage.run(recoveryMs);
  stage.expect(writer.ok > 0, `writes resume within ${recoveryMs} ms`);

  const term = keepsTerm ? termBefore : termOf(servers);
  const firstSteady = writer.writes.length;
  stage.run(Math.max(STEADY_MS_MIN, recoveryMs));
  const steady = writer.writes.slice(firstSteady);
  stage.run(latencyMs);
  writer.stop();
  stage.expect(termOf(servers) === term, `the term stays ${term}, but it is ${termOf(servers)}`);
  const slowest = steady.reduce((a, b) => (b.latencyMs > a.latencyMs ? b : a));
  stage.expect(
    slowest.latencyMs <= latencyMs,
    `every write succeeds within ${latencyMs} ms, but the one sent to server ${slowest.serverId} ` +
      `at ${Math.round(slowest.sentMs)} took ${Math.round(slowest.latencyMs)} ms`,
  );
}

/** The highest term or view number of the running servers. */
const termOf = (servers: readonly Server[]): number =>
  Math.max(...servers.map(({ open }) => open?.replica.node.term ?? 0));
