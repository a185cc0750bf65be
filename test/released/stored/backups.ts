/** Checks the backups from release 4 on: encrypted ones, continuous ones, and locations that several clusters share. */
import assert from 'node:assert/strict';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import type { Client } from 'kvraft';
import { commandIn, kvraftIn } from '../../support/command.ts';
import { lost } from '../interfaces/lost.ts';
import { observeData, type Read } from './cluster-state.ts';
import { ServedFolders, type Ports } from './served.ts';
import { sha256 } from './shown.ts';
import { setWallClock } from './wall-clock.ts';

/** The restores run at the same time, possibly on a busy machine. */
const RESTORE_MS_MAX = 180_000;

/** What the backed-up cluster returned at one moment. */
export interface RestorePoint {
  /** Lists of arguments for `kvraft restore`, each of which restores this moment. Paths are relative to the archive. */
  readonly restores: readonly (readonly string[])[];
  readonly reads: readonly Read[];
  readonly data: object;
}

export interface SavedBackups {
  readonly recordedAtMs: number;
  readonly points: readonly RestorePoint[];
  /** A location whose clusters have run side by side, and what `kvraft backup --list` has reported. From release 5. */
  readonly shared?: { readonly location: string; readonly listing: object };
}

/** What a full restore preserves. */
export async function observeRestored(client: Client, ports: Ports, reads: readonly Read[]): Promise<object> {
  const data = await observeData(client, ports, { reads, changed: [] });
  const versions = [];
  for await (const { version } of client.keys()) versions.push(version);
  return { ...data, versions: sha256(JSON.stringify(versions)) };
}

/** The clusters of a location, and the cluster of each backup. */
export async function listClusters(cwd: string, location: string): Promise<object> {
  const { code, stdout, stderr } = await kvraftIn({ cwd }, 'backup', '--list', location, '--json');
  assert.equal(code, 0, stderr);
  const { clusters, backups } = JSON.parse(stdout) as {
    clusters: object[];
    backups: { clusterId: string }[];
  };
  return { clusters, backups: backups.map(({ clusterId }) => clusterId) };
}

export async function checkBackups(
  directory: string,
  { recordedAtMs, points, shared }: SavedBackups,
): Promise<void> {
  if (shared !== undefined)
    assert.deepEqual(lost(shared.listing, await listClusters(directory, shared.location)), []);
  using _ = setWallClock(recordedAtMs);
  const check = async (args: readonly string[], { reads, data }: RestorePoint): Promise<void> => {
    const root = mkdtempSync(join(directory, 'cluster-'));
    await using cluster = await ServedFolders.start(root, { servers: [{ Id: 0 }] }, [0]);
    const ports = cluster.ports(0);
    const options = ['--servers', `127.0.0.1:${ports.client}`, '--timeout', '60s'];
    if (shared !== undefined) {
      const { stderr } = await kvraftIn({ cwd: directory }, 'restore', shared.location, ...options);
      assert.match(stderr, /--from-cluster/);
    }
    const command = commandIn({ cwd: directory }, 'restore', ...args, ...options);
    const { code, stderr } = await command.ended(RESTORE_MS_MAX);
    assert.equal(code, 0, stderr);
    // A replay that misses a recorded state hash is only a warning.
    assert.doesNotMatch(stderr, /warning/);
    await using client = await cluster.client(ports.client);
    assert.deepEqual({ args, data: await observeRestored(client, ports, reads) }, { args, data });
  };
  // All servers must have stopped before the clock is set back.
  const results = await Promise.allSettled(
    points.flatMap((point) => point.restores.map((args) => check(args, point))),
  );
  for (const result of results) if (result.status === 'rejected') throw result.reason;
}
