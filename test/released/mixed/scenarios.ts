/** Clusters that mix a released version with this build, under load from clients of both. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Load } from './load.ts';
import {
  changeBuild,
  crash,
  leaderOf,
  makeLeader,
  sendSnapshot,
  SHORT_LOG,
  startMixed,
  type Engine,
} from './mixed-cluster.ts';
import { fullPlan, rollingUpgrade, shortPlan } from './rolling-upgrade.ts';
import { Program } from '../../support/command.ts';
import { soak } from '../../support/full.ts';
import { executableOf, until, type ProcessCluster } from '../../support/processes.ts';
import { releasedBuild, type Released } from '../../support/released.ts';
import { root } from '../../support/root.ts';

const today = root;
/** The number of calls that each client completes between steps. */
const CALLS = 20;
const KEYS = 2_500;

const play = (cluster: ProcessCluster, released: string): Load => {
  const { folder } = cluster;
  const clientPorts = cluster.ports('ClientPort');
  const common = { typed: 2, pauseMsMax: 10, locks: 2, holdMsMax: 1_000 };
  return new Load({ folder, clientPorts, memcachedPorts: cluster.ports('MemcachedPort') }, [
    { ...common, name: 'released', build: released, seed: 1, text: 0, memcached: 0 },
    { ...common, name: 'today', build: today, seed: 2, text: 2, memcached: 2 },
  ]);
};

/** Under load, kills a follower (of the other version if possible) and then the leader. */
async function loseServers(cluster: ProcessCluster, load: Load): Promise<void> {
  const leader = await leaderOf(cluster);
  const others = cluster.ids.filter((id) => id !== leader);
  const follower =
    others.find((id) => cluster.builds.get(id) !== cluster.builds.get(leader)) ?? others[0] ?? 0;
  for (const lost of [follower, leader]) {
    await load.progress(CALLS);
    await crash(cluster, lost, () => load.progress(CALLS));
  }
}

/**
 * The servers' state hashes at one log index, as reported by the given build's `kvraft status`. The state still
 * changes after the clients have stopped, because their keys expire.
 */
function stateHashes(build: string, cluster: ProcessCluster): Promise<string[]> {
  const args = ['status', '--json', '--config', cluster.configFile];
  return until('kvraft status reports the same index for all servers', async () => {
    const { stdout } = await new Program(executableOf(build), args).ended();
    const { servers } = JSON.parse(stdout) as { servers: { lastApplied: number; stateHash: string }[] };
    const indexes = new Set(servers.map(({ lastApplied }) => lastApplied));
    return indexes.size === 1 && servers.map(({ stateHash }) => stateHash);
  });
}

export function testShortUpgrade(from: Released, engine: Engine, skip: string | false): void {
  const name = `${engine}: a cluster of release ${from.release} upgrades under load without losing a write`;
  test(name, { skip }, async (t) => {
    await rollingUpgrade({ engine, from, keys: KEYS, plan: shortPlan }, (line) => t.diagnostic(line));
  });
}

export function testLongUpgrades(from: Released, engine: Engine, skip: string | false): void {
  const pair = `${engine}, from release ${from.release}`;
  test(
    `${pair}: servers are upgraded, rolled back and upgraded again one by one, with crashes in between`,
    { skip },
    async () => {
      const released = await releasedBuild(from.commit);
      await using cluster = await startMixed(engine, released);
      await using load = play(cluster, released);
      await load.progress(CALLS);
      for (const [build, order] of [
        [today, [0, 1, 2]],
        [released, [1, 2, 0]],
        [today, [2, 0, 1]],
      ] as const) {
        for (const id of order) {
          await changeBuild(cluster, id, build);
          // The first steps of the rounds already have both mixtures of versions.
          if (!soak && id !== order[0]) continue;
          const versions = new Set(cluster.ids.map((each) => cluster.builds.get(each)));
          for (const leading of versions) {
            await makeLeader(cluster, cluster.ids.find((each) => cluster.builds.get(each) === leading) ?? 0);
            await loseServers(cluster, load);
          }
        }
      }
      await load.check();
      await cluster.converged();
      for (const build of [released, today]) {
        const hashes = await stateHashes(build, cluster);
        assert.match(hashes[0] ?? '', /^[0-9a-f]{16}$/);
        assert.deepEqual(hashes, Array(3).fill(hashes[0]), `as reported by ${build}`);
      }
    },
  );

  test(`${pair}: a server installs a snapshot from a leader of the other version`, { skip }, async () => {
    const released = await releasedBuild(from.commit);
    await using cluster = await startMixed(engine, released, SHORT_LOG);
    await using load = play(cluster, released);
    await changeBuild(cluster, 0, today);
    for (const [from, to] of [
      [1, 0],
      [0, 1],
    ] as const) {
      await makeLeader(cluster, from);
      await load.progress(CALLS);
      await sendSnapshot(cluster, to);
      // Make the server lead, so that it serves from the snapshot that it received.
      await makeLeader(cluster, to);
      await load.progress(CALLS);
    }
    await load.check();
    await cluster.converged();
  });

  test(
    `${pair}: an upgrade is finished under load, and survives the loss of all servers`,
    { skip },
    async (t) => {
      const upgrade = { engine, from, keys: 10_000, plan: soak ? fullPlan : { ...fullPlan, calls: CALLS } };
      for (const { name, longestPauseMs } of await rollingUpgrade(upgrade, (line) => t.diagnostic(line)))
        t.diagnostic(`${name}: the slowest write took ${Math.round(longestPauseMs)} ms`);
    },
  );
}
