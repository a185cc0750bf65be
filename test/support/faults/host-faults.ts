/** Resources of the operating system that run out. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes, randomUUID } from 'node:crypto';
import { readdirSync, readFileSync, statfsSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '../processes.ts';
import { isAccepted } from '../disk-filler.ts';
import { SmallDisk } from '../small-disk.ts';
import { runPrinted } from './advice.ts';
import type { Fault } from './fault.ts';

const [MIB, GIB] = [2 ** 20, 2 ** 30];

export const HOST_FAULTS: readonly Fault[] = [
  {
    name: 'keys fill the disk',
    size: 1,
    code: 'cluster-full',
    summary: /disks are nearly full/,
    advice: /`kvraft du.*delete keys/,
    exitCode: 1,
    async plant(cluster) {
      cluster.disk(0).remount('size=64m');
      const skip = await cluster.startWithClocks();
      const client = await cluster.connect(0);
      const put = (): Promise<boolean> => isAccepted(client.put(`bulk/${randomUUID()}`, randomBytes(MIB)));
      // A refusal can end while space is being freed.
      do while (await put());
      while (await cluster.servers.settled().then(put));
      return {
        blamed: [],
        async follow(problem) {
          assert.match(await runPrinted(problem, 'du'), /bulk\//);
          await client.deletePrefix('bulk/');
          await until('writes resume', put);
          skip(600);
        },
      };
    },
  },
  {
    name: 'the disk of the backup is too small',
    engine: 'primary-backup',
    code: 'disk-low',
    summary: /nearly full/,
    advice: /^add disk space, or delete files outside[^`]*$/,
    async plant(cluster) {
      const [, backup] = await cluster.start();
      const disk = cluster.disk(backup);
      disk.resizeToLeave(3 * MIB);
      return { blamed: [backup], follow: () => disk.resizeToLeave(GIB) };
    },
  },
  {
    name: 'another program fills the disk completely',
    size: 1,
    code: 'disk-unwritable',
    summary: /rejects writes: .*full/,
    advice: /^add disk space, or delete files outside[^`]*$/,
    exitCode: 1,
    async plant(cluster) {
      const disk = cluster.disk(0);
      const skip = await cluster.startWithClocks();
      disk.resizeToLeave(32 * MIB);
      // The checkpoint of this value is what fails.
      await cluster.request(0, '/v1/keys/large', 'v'.repeat(MIB / 16));
      disk.keepFull();
      cluster.keepWriting(0);
      return {
        blamed: [0],
        async follow() {
          disk.free();
          disk.resizeToLeave(GIB);
          await until(
            'writes resume',
            async () => (await cluster.request(0, '/v1/keys/probe', 'larger')).status === 204,
          );
          skip(600);
        },
      };
    },
  },
  {
    name: 'the process runs out of file descriptors',
    size: 1,
    code: 'task-failing',
    summary: /is out of file descriptors/,
    advice: /^raise its limit \(`prlimit --nofile/,
    async plant(cluster) {
      await cluster.start();
      await cluster.servers.settled();
      const pid = cluster.servers.pid(0);
      const limit = (files: number): unknown =>
        execFileSync('prlimit', [`--pid=${pid}`, `--nofile=${files}:`]);
      let filesMax = Infinity;
      // A file that is closed later leaves a free descriptor below the limit.
      await until('the server notices', async () => {
        if (cluster.servers.logs.get(0)?.includes('too many open files')) return true;
        const open = new Set(readdirSync(`/proc/${pid}/fd`).map(Number));
        let firstFree = 0;
        while (open.has(firstFree)) firstFree++;
        // Once it has noticed, the server releases eight spare descriptors, which must stay below the limit.
        const unused = filesMax - [...open].filter((descriptor) => descriptor < filesMax).length;
        if (filesMax === Infinity || (unused > 0 && unused < 4)) limit((filesMax = firstFree - 2));
        return false;
      });
      return { blamed: [0], follow: () => limit(1_024) };
    },
  },
  {
    name: 'the disk of the audit log is full',
    size: 1,
    settings: { auditLog: { file: 'audit/log', writes: [''] } },
    code: 'task-failing',
    summary: /failing audit log: .*ENOSPC/,
    advice: /auditLog\.file .* free space on its disk/,
    async plant(cluster) {
      const disk = SmallDisk.mount(join(cluster.servers.folder, 'audit'), 1);
      cluster.defer(() => disk[Symbol.dispose]());
      disk.fill();
      await cluster.start();
      return { blamed: [0], follow: () => disk.free() };
    },
  },
  {
    name: 'the inodes run out',
    size: 1,
    code: 'resource-low',
    summary: /run(ning)? out of inodes/,
    advice: /enlarge the file system/,
    async plant(cluster) {
      await cluster.start();
      const disk = cluster.disk(0);
      disk.remount('nr_inodes=1000');
      for (let file = statfsSync(disk.folder).ffree; file > 10; file--)
        writeFileSync(join(disk.folder, `ballast-${file}`), '');
      return { blamed: [0], follow: () => disk.remount('nr_inodes=100000') };
    },
  },
  {
    name: 'the memory runs out',
    size: 1,
    settings: { memoryBytesMax: '64MiB' },
    code: 'resource-low',
    summary: /out of memory: .* of 64 MiB/,
    advice: /raise .* memoryBytesMax .* restart it/,
    async plant(cluster) {
      await cluster.start();
      const client = await cluster.connect(0);
      for (let key = 0; key < 40; key++) await client.put(`bulk/${key}`, randomBytes(MIB));
      cluster.keepWriting(0, 'x'.repeat(MIB));
      return { blamed: [0], follow: () => cluster.restart(0, { memoryBytesMax: '1GiB' }) };
    },
  },
  {
    name: 'the state file outgrows its map',
    size: 1,
    code: 'resource-low',
    summary: /out of address space .* of 512 MiB/,
    advice: /raise the limit .*ulimit -v.* restart it/,
    async plant(cluster) {
      const limit = (bytes: number): unknown =>
        cluster.servers.launchers.set(0, ['prlimit', `--as=${bytes}`]);
      limit(42 * GIB);
      // On a disk that is small for the file, the server would limit its changes, which takes a checkpoint.
      cluster.disk(0).remount('size=8g');
      await cluster.start();
      // A sparse tail stands in for data. The next checkpoint would remove it.
      await cluster.servers.settled();
      const state = join(cluster.disk(0).folder, 'state');
      const current = readFileSync(join(state, 'CURRENT'), 'utf8').split('\n')[1] ?? '';
      truncateSync(join(state, current, 'data.mdb'), 500 * MIB);
      return {
        blamed: [0],
        follow() {
          limit(64 * GIB);
          return cluster.restart(0);
        },
      };
    },
  },
];
