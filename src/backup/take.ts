/** Takes a single backup. */
import { randomBytes } from 'node:crypto';
import { parseReply, type RpcBackup } from '../api/rpc/rpc-replies.ts';
import { BackupReader } from '../client/backup-reader.ts';
import type { Client } from '../client/index.ts';
import { KvClient } from '../client/kv-client.ts';
import { messageOf } from '../common/errors.ts';
import { programVersion } from '../common/program-version.ts';
import type { BackupHead, BackupTotals } from '../state/backup/format.ts';
import { BackupWriter } from '../state/backup/writer.ts';
import { descentOf } from './cluster-notes.ts';
import { ask, promised } from './promised.ts';
import { atSomeServer, preferredServers, STEP_MS_MAX, type Connector } from './servers.ts';
import type { Chunks } from './storage/storage.ts';
import type { BackupTarget } from './target.ts';

/** A backup with this much data before its first key is not empty: the pages of a collection precede its key. */
const LOOKAHEAD_BYTES_MAX = 16 * 1024 * 1024;
const NOTE_MS_MAX = 10_000;

/** A completed backup. */
export interface TakenBackup {
  readonly location: string;
  readonly head: BackupHead;
  readonly totals: BackupTotals;
}

interface TakeOptions {
  /** Back up the server's local state without confirming that it is current. */
  readonly stale: boolean;
  readonly signal: AbortSignal;
  /** Receives the number of keys written and the estimated total. */
  readonly onProgress: (keys: number, total: number) => void;
}

interface ClusterBackupOptions extends TakeOptions {
  readonly connector: Connector;
  /** The interval of the schedule, if the backup belongs to one. */
  readonly everyMs: number | undefined;
  /** Runs while a current backup is taken, to warn about its contents. It must not reject. */
  readonly checkContents: () => Promise<void>;
}

/** Takes a backup from the first server that completes it, and records it in the cluster. A stale backup uses only the connected server. */
export async function backUpCluster(
  client: Client,
  target: BackupTarget,
  options: ClusterBackupOptions,
): Promise<TakenBackup> {
  const { connector, signal } = options;
  const takeFrom = (server: Client): Promise<TakenBackup> => takeBackup(server, target, options);
  if (options.stale) return takeFrom(client);
  const servers = await preferredServers(client, signal);
  const checked = options.checkContents();
  const taken = await atSomeServer(servers, takeFrom, { client, connector, signal, target });
  await checked;
  await recordBackup(client, taken, options);
  return taken;
}

/** Records the backup time, which the servers export as a metric. A failure here does not affect the backup. */
async function recordBackup(
  client: Client,
  { head }: TakenBackup,
  { connector, signal, everyMs }: ClusterBackupOptions,
): Promise<void> {
  const request = {
    type: 'backup-taken',
    takenAtMs: Date.parse(head.takenAt),
    ...(everyMs !== undefined && { everyMs: Math.ceil(everyMs) }),
  } as const;
  try {
    await ask(client, signal, request, parseReply.done, NOTE_MS_MAX);
  } catch (error) {
    connector.notice(`the backup is complete, but the cluster did not record its time: ${messageOf(error)}`);
  }
}

/** Writes a snapshot of one server's data to the target. */
export async function takeBackup(
  client: Client,
  target: BackupTarget,
  { stale, signal, onProgress }: TakeOptions,
): Promise<TakenBackup> {
  const { core, clock } = KvClient.partsOf(client);
  const reader = new BackupReader(core, clock, STEP_MS_MAX);
  const output: Uint8Array[] = [];
  const writer = new BackupWriter(async (bytes) => void output.push(bytes));
  const takenAt = new Date().toISOString();
  try {
    const { version, keys, logTimeMs, wallTimeMs } = await promised<RpcBackup>(signal, (done) =>
      reader.open(stale, done),
    );
    const head = {
      id: randomBytes(16).toString('hex'),
      clusterId: client.clusterId,
      takenAt,
      version,
      logTimeMs,
      wallTimeMs,
      program: programVersion,
    };
    await writer.begin(head);
    let isComplete = false;
    const readBlock = async (): Promise<void> => {
      const block = await promised<Uint8Array | null>(signal, (done) => reader.next(done));
      isComplete = block === null;
      await (block === null ? writer.finish() : writer.add(block));
    };
    async function* chunks(): Chunks {
      for (;;) {
        yield* output.splice(0);
        onProgress(writer.totals.keys, Math.max(keys, writer.totals.keys));
        if (isComplete) return;
        await readBlock();
      }
    }
    // The name of a backup says whether it is empty, and the server's count of keys is only an estimate.
    while (!isComplete && writer.totals.keys === 0 && writer.totals.bytes < LOOKAHEAD_BYTES_MAX)
      await readBlock();
    const takenAtMs = Date.parse(takenAt);
    const timeMs = Math.floor(wallTimeMs ?? takenAtMs);
    const descent = () => descentOf(client, signal, timeMs);
    const location = await target.write(chunks(), {
      takenAtMs,
      timeMs,
      version,
      isEmpty: isComplete,
      descent,
    });
    return { location, head, totals: writer.totals };
  } finally {
    reader.close();
  }
}
