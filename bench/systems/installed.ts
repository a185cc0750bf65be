import { join } from 'node:path';
import type { SystemName } from '../load/job.ts';
import { Etcd } from './etcd.ts';
import { Kvraft } from './kvraft.ts';
import { Nats } from './nats.ts';
import { outputOf } from './server-process.ts';
import { createEcho, createMemcached, createRedis } from './single-server.ts';
import type { System, SystemSetup } from './system.ts';

interface Known {
  readonly create: (setup: SystemSetup) => Promise<System>;
  /** Returns null if the system is not installed. */
  readonly version: () => string | null;
}

const versionIn = (output: string | null): string | null =>
  output === null ? null : (/\d+\.\d+\.\d+/.exec(output)?.[0] ?? 'unknown');

const kvraft = (name: Kvraft['name']): Known => ({
  create: (setup) => Kvraft.create(setup, { name }),
  version: () => revision() ?? 'unknown',
});

const known: Record<SystemName, Known> = {
  kvraft: kvraft('kvraft'),
  'kvraft-users': kvraft('kvraft-users'),
  'kvraft-etcd': kvraft('kvraft-etcd'),
  'alone-0': kvraft('alone-0'),
  'alone-1': kvraft('alone-1'),
  'alone-2': kvraft('alone-2'),
  etcd: { create: (setup) => Etcd.create(setup), version: () => versionIn(outputOf('etcd', '--version')) },
  nats: {
    create: (setup) => Nats.create(setup),
    version: () => versionIn(outputOf('nats-server', '--version')),
  },
  redis: { create: createRedis, version: () => versionIn(outputOf('redis-server', '--version')) },
  memcached: { create: createMemcached, version: () => versionIn(outputOf('memcached', '-V')) },
  echo: { create: createEcho, version: () => process.version },
};

/** The commit under test, marked as dirty if the checkout has changes. */
function revision(): string | null {
  const root = join(import.meta.dirname, '..', '..', '..');
  const commit = outputOf('git', '-C', root, 'describe', '--always', '--dirty');
  return commit === null ? null : commit.trim();
}

export const createSystem = (name: SystemName, folder: string, keysMax: number): Promise<System> =>
  known[name].create({ folder: join(folder, name), keysMax });

/** The version of a system, or null if it is not installed. */
export const versionOf = (name: SystemName): string | null => known[name].version();
