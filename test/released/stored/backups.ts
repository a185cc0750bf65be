/** Checks the backups of release 4: encrypted ones, and continuous ones, which restore to a point in time. */
import assert from 'node:assert/strict';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import type { Client } from 'kvraft';
import { commandIn } from '../../support/command.ts';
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
}

/** What a full restore preserves. */
export async function observeRestored(client: Client, ports: Ports, reads: readonly Read[]): Promise<object> {
  const data = await observeData(client, ports, { reads, changed: [] });
  const versions = [];
  for await (const { version } of client.keys()) versions.push(version);
  return { ...data, versions: sha256(JSON.stringify(versions)) };
}

export async function checkBackups(directory: string, { recordedAtMs, points }: SavedBackups): Promise<void> {
  using _ = setWallClock(recordedAtMs);
  const check = async (args: readonly string[], { reads, data }: RestorePoint): Promise<void> => {
    const root = mkdtempSync(join(directory, 'cluster-'));
    await using cluster = await ServedFolders.start(root, { servers: [{ Id: 0 }] }, [0]);
    const ports = cluster.ports(0);
    const options = ['--servers', `127.0.0.1:${ports.client}`, '--timeout', '60s'];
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
