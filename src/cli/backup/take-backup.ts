import { randomBytes } from 'node:crypto';
import { BackupReader } from '../../client/backup-reader.ts';
import type { Client } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { programVersion } from '../../server/program-version.ts';
import type { RpcBackup } from '../../protocols/rpc/wire/rpc-replies.ts';
import type { BackupHead } from '../../wire/backup/format.ts';
import type { BackupTotals } from '../../wire/backup/totals.ts';
import { promised } from './promised.ts';
import type { BackupTarget } from './target.ts';
import { BackupWriter } from '../../wire/backup/writer.ts';

/** The timeout for each response. It is long because the server flushes its memory to disk before the first one. */
const STEP_MS_MAX = 60_000;

/** A completed backup. */
export interface TakenBackup {
  readonly head: BackupHead;
  readonly totals: BackupTotals;
}

export interface TakeOptions {
  /** Back up the server's local state without confirming that it is current. */
  readonly stale: boolean;
  readonly signal: AbortSignal;
  /** Receives the number of keys written and the estimated total. */
  readonly onProgress: (keys: number, total: number) => void;
}

/** Writes a snapshot of one server's data to the target. The caller begins and finishes the target. */
export async function takeBackup(
  client: Client,
  target: BackupTarget,
  { stale, signal, onProgress }: TakeOptions,
): Promise<TakenBackup> {
  const { core, clock } = KvClient.partsOf(client);
  const reader = new BackupReader(core, clock, STEP_MS_MAX);
  const writer = new BackupWriter((bytes) => target.write(bytes));
  const takenAt = new Date().toISOString();
  try {
    const { version, keys, logTimeMs } = await promised<RpcBackup>(signal, (done) =>
      reader.open(stale, done),
    );
    const head = {
      id: randomBytes(16).toString('hex'),
      clusterId: client.clusterId,
      takenAt,
      version,
      logTimeMs,
      program: programVersion,
    };
    await writer.begin(head);
    for (;;) {
      const block = await promised<Uint8Array | null>(signal, (done) => reader.next(done));
      if (block === null) break;
      await writer.add(block);
      onProgress(writer.totals.keys, Math.max(keys, writer.totals.keys));
    }
    return { head, totals: await writer.finish() };
  } finally {
    reader.close();
  }
}
