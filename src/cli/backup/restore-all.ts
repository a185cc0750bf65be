import { randomInt } from 'node:crypto';
import type { Client } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { Restorer, versionAfter } from '../../client/restorer.ts';
import type { RpcRestore } from '../../protocols/rpc/wire/rpc-replies.ts';
import { namespaces } from '../../kv/namespaces.ts';
import { promised } from './promised.ts';
import type { BackupFile } from './reader.ts';

/** The timeout for each block. It is long because the disks of a quorum may need to catch up. */
const STEP_MS_MAX = 60_000;
/** The maximum number of blocks in flight. */
const AHEAD = 8;
const ATTEMPT_MAX = 2 ** 48 - 1;

export interface RestoreOptions {
  readonly signal: AbortSignal;
  /** Receives the number of keys restored so far. */
  readonly onProgress: (keys: number) => void;
}

export interface RestoreResult {
  readonly keys: number;
  /** All new versions are greater than this one. */
  readonly version: number;
  /** The block at which this run started: 0, unless it resumed an interrupted restore. */
  readonly firstBlock: number;
}

/** Restores a backup into an empty cluster, or resumes an interrupted restore. */
export async function restoreAll(
  client: Client,
  file: BackupFile,
  { signal, onProgress }: RestoreOptions,
): Promise<RestoreResult> {
  const { core, clock } = KvClient.partsOf(client);
  const { id, logTimeMs, takenAt } = file.head;
  const version = versionAfter(file.head.version, Date.parse(takenAt), Date.now());
  const restorer = new Restorer(core, clock, STEP_MS_MAX, { id, version, logTimeMs });
  const attempt = randomInt(ATTEMPT_MAX);
  const { next: firstBlock } = await promised<RpcRestore>(signal, (done) => restorer.begin(attempt, done));
  const inFlight: Promise<unknown>[] = [];
  let keys = 0;
  let number = 0;
  for await (const { bytes, entries } of file.blocks()) {
    keys += entries.filter(([key]) => key.startsWith(namespaces.record)).length;
    const own = number++;
    if (own < firstBlock) continue;
    const sent = promised<null>(signal, (done) => restorer.send(own, bytes, done));
    // Prevent an unhandled rejection. The error is thrown when the promise is awaited below.
    sent.catch(() => undefined);
    inFlight.push(sent);
    if (inFlight.length >= AHEAD) await inFlight.shift();
    onProgress(keys);
  }
  await Promise.all(inFlight);
  await promised<null>(signal, (done) => restorer.end(number, done));
  return { keys, version, firstBlock };
}
