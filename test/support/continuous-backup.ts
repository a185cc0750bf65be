/** Runs `kvraft backup --continuous`, and waits for its progress. */
import assert from 'node:assert/strict';
import { periodsOf, type Period } from '#dist/backup/archive/timelines.js';
import { readInventory } from '#dist/backup/inventory.js';
import { openStorage } from '#dist/backup/storage/location.js';
import { Command, kvraft, type CommandResult, type Program } from './command.ts';
import { until, type ProcessCluster } from './processes.ts';

export const startBackup = (cluster: ProcessCluster, location: string, ...more: string[]): Program =>
  cluster.adopt(new Command('backup', '--continuous', location, '--config', cluster.configFile, ...more));

/** Waits until the version can be restored, and returns its period. */
export async function restorable(location: string, version: number): Promise<Period> {
  const storage = await openStorage(location, new AbortController().signal);
  const find = async () =>
    (await readInventory(storage)).timelines.flatMap(periodsOf).findLast(({ end }) => end.version >= version);
  return until(`version ${version} is backed up`, find, 60_000);
}

export function assertSuccess({ code, signal, stderr }: CommandResult): void {
  assert.equal(code, 0, signal === null ? stderr : `killed by ${signal}: ${stderr}`);
  assert.doesNotMatch(stderr, /warning/);
}

/** Runs a command that must succeed without a warning, and returns its standard output. */
export async function succeeds(...args: string[]): Promise<string> {
  const result = await kvraft(...args);
  assertSuccess(result);
  return result.stdout;
}
