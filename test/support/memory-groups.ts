/** Servers in real control groups, whose memory limit the kernel enforces by killing them. */
import assert from 'node:assert/strict';
import { accessSync, constants, existsSync, mkdirSync, mkdtempSync, readFileSync } from 'node:fs';
import { rmdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { SERVER_OPTION, serverEnvironment } from '#dist/cli/memory/allocator.js';
import { freePorts } from './ports.ts';
import { ProcessCluster } from './processes.ts';

export const MIB = 2 ** 20;
/** The limits to test. `KVRAFT_TEST_MEMORY` sets them, such as `256,512`. */
export const limitsMib = (usual: readonly number[]): readonly number[] =>
  process.env['KVRAFT_TEST_MEMORY']?.split(',').map(Number) ?? usual;

const ownGroup = existsSync('/proc/self/cgroup')
  ? /^\d+:memory:(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'latin1'))?.[1]
  : undefined;
const isVersion1 = ownGroup !== undefined;
/** In version 2, a group that has processes cannot limit the memory of its children. */
const PARENT = isVersion1 ? join('/sys/fs/cgroup/memory', ownGroup) : '/sys/fs/cgroup';

function whyNot(): string | false {
  try {
    accessSync(join(PARENT, 'cgroup.procs'), constants.W_OK);
    return false;
  } catch {
    return 'needs permission to create control groups';
  }
}

export const withoutMemoryGroups = whyNot();

/** Like a systemd slice, the limit is on the parent of the process's own group if `isInherited`. */
function createGroup(bytes: number, isInherited: boolean): { readonly leaf: string; remove(): void } {
  const group = mkdtempSync(join(PARENT, 'kvraft-test-'));
  const settings = isVersion1
    ? { 'memory.limit_in_bytes': bytes, 'memory.swappiness': 0 }
    : { 'memory.max': bytes, 'memory.swap.max': 0 };
  for (const [name, value] of Object.entries(settings))
    if (existsSync(join(group, name))) writeFileSync(join(group, name), String(value));
  const leaf = isInherited ? join(group, 'server') : group;
  if (isInherited) mkdirSync(leaf);
  return { leaf, remove: () => new Set([leaf, group]).forEach((each) => rmdirSync(each)) };
}

/** Creates a group, and the command that runs a server in it. Remove it after the server has ended. */
export function inMemoryGroup(bytes: number, isInherited = false): { launcher: string[]; remove(): void } {
  const group = createGroup(bytes, isInherited);
  const allocator = `GLIBC_TUNABLES=${serverEnvironment()['GLIBC_TUNABLES']}`;
  const option = `NODE_OPTIONS="$NODE_OPTIONS ${SERVER_OPTION}"`;
  const enter = ['sh', '-ec', `echo $$ > "$0/cgroup.procs"; ${option} exec "$@"`, group.leaf];
  return { launcher: [...enter, 'env', allocator], remove: () => group.remove() };
}

type Ports = Readonly<Record<`${'Http' | 'Etcd' | 'Memcached' | 'Redis'}Port`, number>>;

export interface LimitedCluster {
  readonly cluster: ProcessCluster;
  readonly ports: readonly Ports[];
  /** Sets a server's limit from its next start. */
  readonly limit: (id: number, bytes: number, isInherited?: boolean) => void;
  /** Fails unless all servers are running. */
  readonly assertAlive: (after: string) => void;
}

/** Creates servers with all protocols, each with this much memory, without starting them. They are removed when the test ends. */
export async function limitedCluster(
  t: TestContext,
  size: number,
  bytes: number,
  settings: object = {},
): Promise<LimitedCluster> {
  const free = await freePorts(4 * size);
  const ports = Array.from({ length: size }, () => {
    const [HttpPort = 0, EtcdPort = 0, MemcachedPort = 0, RedisPort = 0] = free.splice(0, 4);
    return { HttpPort, EtcdPort, MemcachedPort, RedisPort };
  });
  // The temporary directory can be in memory, where its files would count towards the limit.
  const path = mkdtempSync('/var/tmp/kvraft-test-');
  const cluster = await ProcessCluster.create(size, { path, ...settings }, (id) => ports[id]!);
  const groups: ReturnType<typeof inMemoryGroup>[] = [];
  t.after(async () => {
    await cluster[Symbol.asyncDispose]();
    for (const group of groups) group.remove();
    rmSync(path, { recursive: true });
  });
  const limit: LimitedCluster['limit'] = (id, limitBytes, isInherited = false) => {
    const group = inMemoryGroup(limitBytes, isInherited);
    groups.push(group);
    cluster.launchers.set(id, group.launcher);
  };
  for (const id of cluster.ids) limit(id, bytes);
  const assertAlive = (after: string): void => {
    const dead = cluster.ids.filter((id) => !cluster.running.includes(id));
    const logs = dead.map((id) => `server ${id}: …${cluster.logs.get(id)?.slice(-1_500)}`);
    assert.deepEqual(dead, [], `a server died after ${after}\n${logs.join('\n')}`);
  };
  return { cluster, ports, limit, assertAlive };
}
