/** Tests the stored data of releases. Several test files share them, so that they run in parallel or in different tiers. */
import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { after, test } from 'node:test';
import { openReplica } from 'kvraft/raft';
import { unpack } from './archive.ts';
import { checkBackups } from './backups.ts';
import { checkKeys, checkLocks, checkRemoval, checkSessions, checkWatch } from './checks.ts';
import { examine } from './cluster-state.ts';
import { checkCollections, checkCopies } from './collections.ts';
import { checkBackup, checkFeatures } from './features.ts';
import { describeEntries, describeHistories } from './files.ts';
import { readFolders } from './folders.ts';
import type { KeyState } from './keys.ts';
import { Ledger } from './ledger.ts';
import { entriesAfterGaps } from './log-gaps.ts';
import { checkReplicaSet, checkVolume } from './redis-volume.ts';
import type { Saved, SavedFolders } from './saved.ts';
import { ServedFolders } from './served.ts';
import { kvraft } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { root } from '../../support/root.ts';

const RELEASED = join(root, 'test', 'released');

const scratch = mkdtempSync(join(tmpdir(), 'kvraft-released-'));
after(() => rmSync(scratch, { recursive: true }));

/** The releases that have stored data, oldest first. */
export const recordedReleases = readdirSync(RELEASED)
  .filter((name) => existsSync(join(RELEASED, name, 'stored')))
  .sort((a, b) => Number(a) - Number(b));

/** The archives with all kinds of data. The rules of earlier releases are frozen, so the gate leaves their other archives to the long tier. */
const COMPREHENSIVE = [
  'cluster-of-three',
  'features-raft',
  'collections-raft',
  'backups',
  'backup',
  'redis-volume',
  'large-reply',
];

/** An archive `*-primary-backup` repeats another one on that engine. */
export const isInGate = (release: string, name: string): boolean =>
  release === recordedReleases.at(-1) ? !name.endsWith('-primary-backup') : COMPREHENSIVE.includes(name);

export function testStoredData(release: string, includes = (name: string) => isInGate(release, name)): void {
  const folder = join(RELEASED, release, 'stored');
  for (const json of readdirSync(folder).filter((name) => name.endsWith('.json'))) {
    const name = basename(json, '.json');
    if (!includes(name)) continue;
    const saved = JSON.parse(readFileSync(join(folder, json), 'utf8')) as Saved;
    const unpacked = (): string => {
      const root = mkdtempSync(join(scratch, name));
      unpack(join(folder, `${name}.tar.br`), root);
      return root;
    };
    test(`release ${release}, ${name}: ${saved.about}`, async () => {
      if (name === 'log-gaps') assert.notDeepEqual(entriesAfterGaps(unpacked()), []);
      if ('entries' in saved) await checkExport(unpacked(), saved.entries);
      else if ('histories' in saved) assert.deepEqual(describeHistories(unpacked()), saved.histories);
      else if ('restored' in saved) await checkBackup(unpacked(), saved);
      else if ('observed' in saved) await checkFeatures(unpacked, saved);
      else if ('served' in saved) await checkCollections(unpacked, saved);
      else if ('copied' in saved) await checkCopies(unpacked, saved);
      else if ('examined' in saved) assert.deepEqual(await examine(unpacked, saved), saved.examined);
      else if ('points' in saved) await checkBackups(unpacked(), saved);
      else if ('volume' in saved) await checkVolume(unpacked(), saved);
      else if ('members' in saved) await checkReplicaSet(unpacked(), saved);
      else await checkFolders(unpacked, saved);
    });
  }
}

async function checkExport(folder: string, entries: object): Promise<void> {
  await using cluster = await ServedFolders.start(folder, { servers: [{ Id: 0 }] }, [0]);
  const [port = 0] = cluster.clientPorts;
  await using client = await cluster.client(port);
  const file = join(folder, 'export.jsonl');
  const { code, stderr } = await kvraft('load', file, '--servers', `127.0.0.1:${port}`, '--timeout', '60s');
  assert.equal(code, 0, stderr);
  assert.deepEqual(await describeEntries(client), entries);
}

/** Unpacks the archive twice, to read it and to run servers on it, because either modifies the directories. */
async function checkFolders(unpacked: () => string, saved: SavedFolders): Promise<void> {
  const { about: _, config, ...expected } = saved;
  const { contents, keys } = await readFolders(unpacked(), config.engine ?? 'raft');
  assert.deepEqual(JSON.parse(JSON.stringify(contents)), expected);
  if (keys === null) await checkLibrary(unpacked(), saved);
  else await checkServers(unpacked(), saved, keys);
}

/** Servers must serve the stored data, accept new writes, and keep them across a restart. */
async function checkServers(root: string, { config, folders }: SavedFolders, keys: KeyState): Promise<void> {
  const ids = Object.keys(folders).flatMap((name) => /^server-(\d+)$/.exec(name)?.[1] ?? []);
  await using cluster = await ServedFolders.start(root, config, ids.map(Number));
  const { clientPorts } = cluster;
  for (const port of clientPorts) {
    await using client = await cluster.client(port);
    await checkKeys(client, keys);
    await checkWatch(client, keys);
    await checkRemoval(client, keys);
  }
  const [port = 0] = clientPorts;
  await checkSessions(port, keys);
  {
    await using client = await cluster.client(port);
    await checkLocks(client, keys);
    await client.put('written since', 'a');
  }
  await cluster.restart();
  for (const each of clientPorts) {
    await using client = await cluster.client(each);
    assert.equal((await client.get('written since'))?.string(), 'a');
  }
}

async function checkLibrary(root: string, { replicated }: SavedFolders): Promise<void> {
  const [port = 0] = await freePorts(1);
  const options = { id: 0, servers: [{ id: 0, port }], dataDir: join(root, 'library-0') };
  const lines = [...(replicated[0]?.lines ?? [])];
  for (const line of ['written since', 'and after a restart']) {
    const stateMachine = new Ledger();
    await using replica = await openReplica({ ...options, stateMachine });
    assert.deepEqual(await replica.read(() => [...stateMachine.lines]), lines);
    await replica.propose(line);
    lines.push(line);
  }
}
