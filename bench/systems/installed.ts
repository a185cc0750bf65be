import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { SystemName } from '../load/job.ts';
import { Etcd } from './etcd.ts';
import {
  createFloor,
  createKvraftSingle,
  createKvrocks,
  createMemcached,
  createReadsFloor,
  createValkey,
  createValkeyAlone,
  createValkeyAsync,
} from './fixed-leader.ts';
import { isProtocolName, Kvraft, KvraftProtocol, sharesKeys, THIS_CHECKOUT } from './kvraft.ts';
import { Nats } from './nats.ts';
import { programPath } from './programs.ts';
import { outputOf } from './server-process.ts';
import type { System, SystemSetup } from './system.ts';

interface Known {
  readonly create: (setup: SystemSetup) => Promise<System>;
  /** Returns null if the system is not installed. */
  readonly version: () => string | null;
}

const versionIn = (output: string | null): string | null =>
  output === null ? null : (/\d+\.\d+\.\d+/.exec(output)?.[0] ?? 'unknown');

const kvraft = (name: SystemName): Known => ({
  create: (setup) => Kvraft.create(setup, { name }),
  version: () => revisionOf(THIS_CHECKOUT),
});

const valkeyVersion = (): string | null => versionIn(outputOf(programPath('valkey-server'), '--version'));

const known: Record<SystemName, Known> = {
  kvraft: kvraft('kvraft'),
  'kvraft-users': kvraft('kvraft-users'),
  'kvraft-etcd': kvraft('kvraft-etcd'),
  'kvraft-redis': kvraft('kvraft-redis'),
  'kvraft-leases': kvraft('kvraft-leases'),
  'kvraft-backup': kvraft('kvraft-backup'),
  'kvraft-single': { create: createKvraftSingle, version: () => revisionOf(THIS_CHECKOUT) },
  baseline: {
    create: (setup) =>
      Kvraft.create({ ...setup, historyBytes: undefined, checkout: setup.baseline }, { name: 'baseline' }),
    version: () => 'of --baseline',
  },
  'alone-0': kvraft('alone-0'),
  'alone-1': kvraft('alone-1'),
  'alone-2': kvraft('alone-2'),
  etcd: {
    create: (setup) => Etcd.create(setup),
    version: () => versionIn(outputOf(programPath('etcd'), '--version')),
  },
  nats: {
    create: (setup) => Nats.create(setup),
    version: () => versionIn(outputOf('nats-server', '--version')),
  },
  valkey: { create: createValkey, version: valkeyVersion },
  'valkey-alone': { create: createValkeyAlone, version: valkeyVersion },
  'valkey-async': { create: createValkeyAsync, version: valkeyVersion },
  kvrocks: {
    create: createKvrocks,
    // Valkey's client checks whether the replicas are connected.
    version: () => valkeyVersion() && versionIn(outputOf(programPath('kvrocks'), '--version')),
  },
  memcached: { create: createMemcached, version: () => versionIn(outputOf('memcached', '-V')) },
  floor: { create: createFloor, version: () => process.version },
  'floor-reads': { create: createReadsFloor, version: () => revisionOf(THIS_CHECKOUT) },
};

/** The version and commit of a checkout, marked as dirty if it has changes. */
export function revisionOf(checkout: string): string {
  const { version } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')) as { version: string };
  const commit = outputOf('git', '-C', checkout, 'describe', '--always', '--dirty');
  return commit === null ? version : `${version} (${commit.trim()})`;
}

/** Creates a system in its own subdirectory of `setup.folder`. */
export const createSystem = (name: SystemName, setup: SystemSetup): Promise<System> =>
  known[name].create({ ...setup, folder: join(setup.folder, name) });

export interface Systems {
  /** The systems to start, fill, audit and stop. The others use the keys of one of them. */
  readonly owners: readonly System[];
  readonly byName: (name: SystemName) => System;
}

/** Creates several systems. All protocols of kvraft share one cluster, except under simulated conditions. */
export async function createSystems(names: readonly SystemName[], setup: SystemSetup): Promise<Systems> {
  const protocols = setup.conditions === undefined ? names.filter(isProtocolName) : [];
  const systems = new Map<SystemName, System>();
  if (protocols.length > 0) {
    const owner = await Kvraft.create({ ...setup, folder: join(setup.folder, 'kvraft') }, { protocols });
    systems.set('kvraft', owner);
    for (const name of protocols) systems.set(name, new KvraftProtocol(name, owner));
  }
  for (const name of names) if (!systems.has(name)) systems.set(name, await createSystem(name, setup));
  return {
    owners: [...systems.values()].filter(({ name }) => !sharesKeys(name)),
    byName: (name) => systems.get(name) as System,
  };
}

/** The version of a system, or null if it is not installed. */
export const versionOf = (name: SystemName): string | null => known[name].version();
