/** Functions for a `ProcessCluster` with TLS, users and known data, whose files a test damages. */
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { Client } from 'kvraft/client';
import type { IntegrityStatus } from '#dist/server/status/parts.js';
import { kvraftIn, type CommandResult } from './command.ts';
import { flipBit, offsetsOf } from './damage.ts';
import { ProcessCluster, until } from './processes.ts';
import { asAdmin, connectWithTls, enableAuthentication } from './secure-cluster.ts';

/** Values that can be found in LMDB's file, in a value file and in a history file. */
export const SMALL = '<small value>';
export const LARGE = '<large value>'.padEnd(20_000, '.');
export const OLD = '<old value>';

/** Writes the configuration and the certificates of three servers, without starting anything. */
export const createWithTls = (engine: string, more: object): Promise<ProcessCluster> =>
  ProcessCluster.create(
    { size: 3, monitors: engine === 'raft' ? 0 : 1, tls: true },
    { electionTimeoutMs: 1_000, ...more },
  );

export async function startWithData(cluster: ProcessCluster): Promise<void> {
  cluster.monitors.startAll();
  cluster.startAll();
  await cluster.up();
  await whole(cluster);
  await enableAuthentication((login) => connectTo(cluster, cluster.ids, login));
  await using db = await connectTo(cluster);
  await db.put('small', OLD);
  await db.put('small', SMALL);
  await db.put('large', LARGE);
  // Later values push those above out of the write buffers, so that reads go to the files.
  await db.put('padding', Buffer.alloc(300_000));
}

export const connectTo = (cluster: ProcessCluster, ids = cluster.ids, login?: object): Promise<Client> =>
  connectWithTls(cluster, ids, cluster.ca, login);

export const runAsAdmin = (cluster: ProcessCluster, ...args: string[]): Promise<CommandResult> =>
  kvraftIn({ env: asAdmin }, ...args, '--config', cluster.configFile);

export const pathIn = (cluster: ProcessCluster, id: number, ...names: string[]): string =>
  join(cluster.folder, 'data', `server-${id}`, ...names);

export function stateOf(cluster: ProcessCluster, id: number): string {
  const [, name = ''] = fs.readFileSync(pathIn(cluster, id, 'state', 'CURRENT'), 'utf8').split('\n');
  return pathIn(cluster, id, 'state', name);
}

/** Like `until`, with the servers' logs in the error. */
export function untilIn<T>(
  cluster: ProcessCluster,
  what: string,
  probe: () => Promise<T | null | undefined | false>,
): Promise<T> {
  return until(what, probe).catch((error: unknown) => {
    const logs = [...cluster.logs].map(([id, log]) => `server ${id}: …${log.slice(-1_500)}`);
    throw new Error([String(error), ...logs].join('\n'));
  });
}

/** Waits until a checkpoint has stored all changes. */
export async function checkpointed(cluster: ProcessCluster, id: number): Promise<void> {
  const isIdle = async (): Promise<boolean> => (await cluster.status(id))?.unflushedBytes === 0;
  await untilIn(cluster, `server ${id} has checkpointed`, isIdle);
}

/** Waits until a checkpoint has stored a value, and returns its file. */
export function fileWith(cluster: ProcessCluster, id: number, value: string): Promise<string> {
  return untilIn(cluster, `server ${id} has stored the value`, async () => {
    const files = join(stateOf(cluster, id), 'files');
    const others = fs.existsSync(files) ? fs.readdirSync(files).map((name) => join(files, name)) : [];
    const data = join(stateOf(cluster, id), 'data.mdb');
    const isSaved = offsetsOf(data, 'padding').length > 0;
    return isSaved && (value === SMALL ? [data] : others).find((path) => contains(path, value));
  });
}

/** A running server can remove a file right after it was listed. */
function contains(path: string, value: string): boolean {
  try {
    return offsetsOf(path, value).length > 0;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
    throw error;
  }
}

export async function flipValue(cluster: ProcessCluster, id: number, value: string): Promise<void> {
  const path = await fileWith(cluster, id, value);
  for (const offset of offsetsOf(path, value)) flipBit(path, offset);
}

/**
 * Waits until all servers are undamaged, full members. Unlike `settled`, it works under load. Returns the leader, a follower or
 * the backup, and the third.
 */
export async function whole(cluster: ProcessCluster): Promise<[number, number, number]> {
  if (cluster.hasMonitors) await cluster.monitors.inSync();
  return untilIn(cluster, 'all servers are members', async () => {
    const all = await cluster.statuses(cluster.ids);
    const leader = all.find((status) => status !== null && status.leaderId === status.id);
    const isWhole = all.every(
      (status) =>
        status !== null &&
        status.leaderId === leader?.id &&
        status.lastApplied >= leader.commitIndex &&
        `${status.waiting}${status.upgrade}${status.integrity?.damage}` === '' &&
        status.learners.length === (cluster.hasMonitors ? 1 : 0),
    );
    if (!isWhole || leader == null) return null;
    return [...new Set([leader.id, ...leader.voters, ...cluster.ids])] as [number, number, number];
  });
}

export function untilIntegrity(
  cluster: ProcessCluster,
  id: number,
  holds: (status: IntegrityStatus) => boolean,
): Promise<IntegrityStatus> {
  return untilIn(cluster, `server ${id} satisfies ${String(holds)}`, async () => {
    const status = (await cluster.status(id))?.integrity;
    return status !== undefined && holds(status) && status;
  });
}

/** Waits until a server has repaired this damage, and checks its data. Resets its limit of repairs. */
export async function repaired(cluster: ProcessCluster, id: number, damage: RegExp): Promise<void> {
  const record = pathIn(cluster, id, 'repairs.json');
  await untilIn(cluster, `server ${id} starts its repair`, async () => fs.existsSync(record));
  await whole(cluster);
  const { lastRepair } = await untilIntegrity(cluster, id, () => true);
  assert.match(lastRepair?.damage ?? '', damage);
  fs.rmSync(record);
  await using db = await connectTo(cluster, [id]);
  await checkValues(db);
}

export async function checkValues(db: Client): Promise<void> {
  const small = (await db.get('small')) ?? assert.fail('the key is missing');
  assert.equal(small.string(), SMALL);
  assert.equal((await db.get('large'))?.string(), LARGE);
  assert.equal((await db.get('small', { at: small.version - 1 }))?.string(), OLD);
}

/** Runs `work` while a client checks every reply. Only a read that meets the damage is allowed to fail. Returns the longest time between two writes. */
export async function underLoad(db: Client, work: () => Promise<void>): Promise<number> {
  const progress = { isDone: false, slowestMs: 0 };
  const load = async (): Promise<void> => {
    for (let count = 0; !progress.isDone; count++) {
      const startMs = performance.now();
      await db.put('count', String(count));
      await checkValues(db).catch((error: unknown) => assert.match(String(error), /^KvraftError.* damaged/));
      await setTimeout(50);
      assert.equal((await db.get('count'))?.string(), String(count));
      progress.slowestMs = Math.max(progress.slowestMs, performance.now() - startMs);
    }
  };
  await Promise.all([load(), work().finally(() => (progress.isDone = true))]);
  return progress.slowestMs;
}
