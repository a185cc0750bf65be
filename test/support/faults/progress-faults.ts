/** Disks, processors and networks that are slow or half broken. */
import { RELIABLE } from '../proxy.ts';
import type { Fault } from './fault.ts';

export const PROGRESS_FAULTS: readonly Fault[] = [
  {
    name: 'a follower is throttled',
    code: 'server-throttled',
    summary: /paused most of the time/,
    advice: /^raise its CPU limit/,
    async plant(cluster) {
      const [leader, follower] = await cluster.start();
      const quota = cluster.servers.throttle(follower);
      const lift = (): void => quota[Symbol.dispose]();
      cluster.defer(lift);
      cluster.keepWriting(leader);
      return { blamed: [follower], follow: lift };
    },
  },
  {
    name: 'all disks are slow',
    code: 'disk-slow',
    summary: /repeatedly syncs slowly/,
    advice: /faster disk/,
    async plant(cluster) {
      const disk = cluster.servers.slowDisk(...cluster.servers.ids);
      const [leader] = await cluster.start();
      disk.delay(300);
      cluster.keepWriting(leader);
      return { blamed: [0], follow: () => disk.heal() };
    },
  },
  ...(['raft', 'primary-backup'] as const).map((engine): Fault => ({
    name: 'the disk of a follower hangs',
    engine,
    code: 'disk-stalled',
    summary: /has a (stalled|hung) disk/,
    advice: /^check its volume/,
    async plant(cluster) {
      const disks = cluster.servers.ids.map((id) => cluster.servers.slowDisk(id));
      const [leader, follower] = await cluster.start();
      disks[follower]?.hang();
      cluster.keepWriting(leader);
      // A Raft follower still serves, because the others store the entries.
      return {
        blamed: [follower],
        unready: engine === 'raft' ? [] : [follower],
        follow: () => disks[follower]?.heal(),
      };
    },
  })),
  {
    name: 'a follower cannot send',
    code: 'server-unheard',
    summary: /its responses do not arrive/,
    advice: /firewall rules and routes from it to the leader/,
    async plant(cluster) {
      const network = await cluster.proxyNetwork();
      const [leader, follower, observer] = await cluster.start();
      const link = network.link(follower, leader);
      link.cut();
      return { blamed: [follower], unready: [follower], observer, follow: () => link.join() };
    },
  },
  {
    name: 'a follower cannot receive',
    code: 'server-isolated',
    summary: /no contact with the leader/,
    advice: /reach each other's peer ports/,
    async plant(cluster) {
      const network = await cluster.proxyNetwork();
      const [leader, follower, observer] = await cluster.start();
      const link = network.link(leader, follower);
      link.cut();
      return { blamed: [follower], unready: [follower], observer, follow: () => link.join() };
    },
  },
  {
    name: 'large packets are lost, and no server can take over',
    size: 2,
    code: 'commit-stalled',
    summary: /the leader commits nothing/,
    advice: /correct the MTU/,
    exitCode: 1,
    async plant(cluster) {
      const network = await cluster.proxyNetwork();
      const [leader] = await cluster.start();
      network.setFaults({ ...RELIABLE, chunkBytesMax: 8_000 });
      cluster.keepWriting(leader, 'x'.repeat(20_000));
      return { blamed: [], unready: [leader], follow: () => network.heal() };
    },
  },
  {
    name: 'a link is too slow to catch up',
    code: 'server-lagging',
    summary: /is [\d.]+ s behind/,
    advice: /the bandwidth/,
    async plant(cluster) {
      const network = await cluster.proxyNetwork();
      const [leader, follower, observer] = await cluster.start();
      network.link(leader, follower).faults = { ...RELIABLE, bytesPerSecond: 50_000 };
      cluster.keepWriting(leader, 'x'.repeat(100_000));
      return { blamed: [follower], unready: [follower], observer, follow: () => network.heal() };
    },
  },
];
