/** What a cluster knows about its restore, including the note with which one command lets another finish it. */
import { hostname } from 'node:os';
import type { RestoreStatus } from '../../api/restore-status.ts';
import { feature } from '../../api/rpc/rpc-handshake.ts';
import { parseReply } from '../../api/rpc/rpc-replies.ts';
import { decodeUtf8, encodeUtf8 } from '../../base/byte-strings.ts';
import { orNull } from '../../base/or-null.ts';
import type { Client } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { hasCode } from '../../common/errors.ts';
import { ask } from '../promised.ts';

/** A backup of the data that a restore has replaced. */
export interface KeptCopy {
  /** An absolute path, or a URL. */
  readonly location: string;
  /** The machine of the command that wrote it. */
  readonly host: string;
}

/** A repeated command takes over the time and the version of its first run, so that it computes the same backup. */
export interface RestoreNote {
  /** Identifies the source and the options that select a state in it. */
  readonly request: string;
  readonly startedMs: number;
  /** The cluster's last version at `startedMs`. */
  readonly version: number;
  /** The ID of the backup that the user has agreed to. The same request can select another one later. */
  readonly backup?: string;
  readonly kept?: KeptCopy | undefined;
}

export const keptAt = (location: string): KeptCopy => ({ location, host: hostname() });

/** Resolves with null if the cluster is too old to replace its data. */
export async function restoreStatusOf(client: Client, signal: AbortSignal): Promise<RestoreStatus | null> {
  const { features = feature.replacingRestores } = KvClient.partsOf(client).core.link?.welcome ?? {};
  if ((features & feature.replacingRestores) === 0) return null;
  try {
    return JSON.parse(
      await ask(client, signal, { type: 'restore-status' }, parseReply.describe),
    ) as RestoreStatus;
  } catch (error) {
    if (hasCode(error, 'UNSUPPORTED_VERSION')) return null;
    throw error;
  }
}

export const encodeNote = (note: RestoreNote): string => encodeUtf8(JSON.stringify(note));

/** Returns null without a restore in progress, or if another program has begun it. */
export const noteIn = (status: RestoreStatus | null): RestoreNote | null =>
  orNull(() => JSON.parse(decodeUtf8(status?.note ?? '')) as RestoreNote);
