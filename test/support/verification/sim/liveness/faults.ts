import { expectExcluded, restartCloneAlone, startClone, startCloneFirst } from './clones.ts';
import { cut, limitLinks, restartAll, restartLeader, slowDisks, throttle } from './injections.ts';
import type { LastingFault, Scene } from './lasting-fault.ts';
import { quarantineAndRestart } from './quarantines.ts';
import { catchUpOnSlowLink, needOldSpare, returnAsOldCopy, startOldCopy } from './stale-servers.ts';

type Service = Pick<LastingFault, 'recoveryMs' | 'latencyMs'>;

/** The service of a cluster that has a healthy majority. */
export const NORMAL: Service = { recoveryMs: 10_000, latencyMs: 50 };
/** The service of a cluster that cannot avoid a slow disk. */
export const withSyncsOf = (syncMs: number): Service => ({
  recoveryMs: 2_000 + 10 * syncMs,
  latencyMs: 6 * syncMs,
});

/** A sync that outlasts the check of progress. */
const HUNG_MS = 30_000;
export const WRONG_MTU = { packetBytesMax: 1_400 };
/** About twice the rate at which the clients write. */
const SLOW_LINK = { bytesPerSecond: 22_000 };

const slowDiskFaults = (syncMs: number): LastingFault[] => [
  {
    name: `all syncs take ${syncMs} ms`,
    inject: ({ machines }) => slowDisks(machines, syncMs),
    ...withSyncsOf(syncMs),
  },
  {
    name: `all syncs take ${syncMs} ms, and the leader is killed`,
    inject: ({ machines, leader }) => {
      slowDisks(machines, syncMs);
      leader.crash();
    },
    excused: 'leader',
    ...withSyncsOf(syncMs),
  },
  {
    name: `all syncs take ${syncMs} ms, and the leader restarts`,
    inject: (scene) => {
      slowDisks(scene.machines, syncMs);
      restartLeader(scene);
    },
    ...withSyncsOf(syncMs),
  },
  {
    name: `all syncs take ${syncMs} ms, and all machines restart`,
    inject: (scene) => {
      slowDisks(scene.machines, syncMs);
      restartAll(scene);
    },
    ...withSyncsOf(syncMs),
  },
  {
    name: `the disks differ, with syncs of up to ${syncMs} ms`,
    inject: ({ stage, machines }) => {
      for (const machine of machines) slowDisks([machine], stage.prng.float() * syncMs);
    },
    ...withSyncsOf(syncMs),
  },
  {
    name: `the disks differ, with syncs of up to ${syncMs} ms, and the leader is killed`,
    inject: ({ stage, leader, follower, third }) => {
      slowDisks([follower], syncMs);
      slowDisks([third], stage.prng.float() ** 2 * syncMs);
      leader.crash();
    },
    excused: 'leader',
    ...withSyncsOf(syncMs),
  },
];

const throttleFaults = (periodMs: number): LastingFault[] => [
  {
    name: `the leader is paused for 80% of every ${periodMs} ms`,
    inject: (scene) => throttle(scene, [scene.leader], periodMs),
    excused: 'leader',
    ...NORMAL,
  },
  {
    name: `all servers are paused for 80% of every ${periodMs} ms`,
    inject: (scene) => throttle(scene, scene.stage.servers, periodMs),
    recoveryMs: 10_000,
    latencyMs: 6 * periodMs,
  },
];

const faultsOfOneServer = (role: 'leader' | 'follower'): LastingFault[] => [
  {
    name: `the disk of the ${role} hangs`,
    inject: (scene) => slowDisks([scene[role]], HUNG_MS),
    excused: role,
    ...NORMAL,
  },
  {
    name: `large packets from the ${role} are lost`,
    inject: (scene) => limitLinks(scene, [scene[role]], scene.machines, WRONG_MTU),
    excused: role,
    ...NORMAL,
  },
  {
    name: `large packets to the ${role} are lost`,
    inject: (scene) => limitLinks(scene, scene.machines, [scene[role]], WRONG_MTU),
    excused: role,
    ...NORMAL,
  },
  {
    name: `the ${role} cannot send`,
    inject: (scene) => cut(scene, [scene[role]], scene.machines),
    excused: role,
    ...NORMAL,
  },
  {
    name: `the ${role} cannot receive`,
    inject: (scene) => cut(scene, scene.machines, [scene[role]]),
    excused: role,
    ...NORMAL,
  },
];

const faultsOfData = (role: 'leader' | 'follower'): LastingFault[] => [
  {
    name: `a clone of the ${role} runs`,
    inject: (scene) => expectExcluded(scene, startClone(scene, scene[role])),
    ...NORMAL,
    recoveryMs: NORMAL.latencyMs,
    keepsTerm: true,
  },
  {
    name: `the ${role} is quarantined, and the servers restart`,
    inject: (scene) => quarantineAndRestart(scene, scene[role]),
    excused: role,
    ...NORMAL,
  },
];

const oldCopyFault = (role: 'primary' | 'backup', starts: number): LastingFault => ({
  name: `the ${role} returns first, as a copy that lacks ${starts} of its starts`,
  engines: ['primary-backup'],
  inject: (scene) => returnAsOldCopy(scene, role, starts),
  ...NORMAL,
});

/** One row for each lasting fault. */
export const lastingFaults: readonly LastingFault[] = [
  ...[300, 1_000, 3_000].flatMap(slowDiskFaults),
  ...[100, 500].flatMap(throttleFaults),
  ...faultsOfOneServer('leader'),
  ...faultsOfOneServer('follower'),
  {
    name: 'large packets from one server are lost, and all machines restart',
    inject: (scene) => {
      limitLinks(scene, [scene.leader], scene.machines, WRONG_MTU);
      restartAll(scene);
    },
    excused: 'leader',
    ...NORMAL,
  },
  {
    name: 'all links carry twice the write rate',
    inject: (scene) => limitLinks(scene, scene.machines, scene.machines, SLOW_LINK),
    recoveryMs: 2_000,
    latencyMs: 1_000,
    keepsTerm: true,
  },
  {
    name: 'all links are slow, and one entry takes seven seconds to send',
    inject: (scene) => {
      limitLinks(scene, scene.machines, scene.machines, SLOW_LINK);
      const value = 'x'.repeat(7 * SLOW_LINK.bytesPerSecond);
      scene.stage.clients.send('large', scene.leader, { kind: 'put', key: 'large', value }, () => undefined);
    },
    recoveryMs: 20_000,
    latencyMs: 1_000,
    keepsTerm: true,
  },
  {
    name: 'the leader and the follower cannot reach each other',
    inject: (scene) => cut(scene, [scene.leader, scene.follower], [scene.leader, scene.follower]),
    excused: 'follower',
    ...NORMAL,
  },
  {
    name: 'the follower starts from an old copy, and the servers restart',
    inject: startOldCopy,
    excused: 'follower',
    ...NORMAL,
  },
  ...[400, 80].map((kilobytes) => ({
    name: `a server needs a snapshot over a link of twice the write rate, ${kilobytes} kB per second`,
    replica: { logBytesMax: 262_144 },
    inject: (scene: Scene) => catchUpOnSlowLink(scene, kilobytes * 1_000),
    ...NORMAL,
    latencyMs: 1_000,
  })),
  ...[0, 1].map((starts) => oldCopyFault('primary', starts)),
  ...[1, 2].map((starts) => oldCopyFault('backup', starts)),
  {
    name: 'the spare starts from an old copy, and the others fail in turn',
    engines: ['primary-backup'],
    inject: needOldSpare,
    excused: 'leader',
    ...NORMAL,
  },
  ...faultsOfData('leader'),
  ...faultsOfData('follower'),
  {
    name: 'a clone restarts while its original is down',
    inject: (scene) => restartCloneAlone(scene, scene.leader),
    ...NORMAL,
  },
  {
    name: 'a clone starts before its original',
    inject: (scene) => startCloneFirst(scene, scene.leader),
    ...NORMAL,
  },
];
