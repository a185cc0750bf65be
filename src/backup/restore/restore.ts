import type { Client } from '../../client/index.ts';
import { KvraftError } from '../../common/errors.ts';
import type { RequestPosition } from '../../common/fatal-request.ts';
import type { Reporter } from '../../common/reporter.ts';
import type { PointSelection } from '../archive/selection.ts';
import type { MergeRules } from './merge.ts';
import type { Existing } from './prefix-keys.ts';
import { withSource } from '../source.ts';
import { verifyBackup, type VerifiedBackup } from '../verify.ts';
import type { Restoring } from './context.ts';
import {
  previewWhole,
  requireEmptyOrResumable,
  restoreWhole,
  type FullPreview,
  type FullRestore,
} from './full.ts';
import { restoreSome, type PrefixRestore } from './prefix.ts';

export interface RestoreRequest extends PointSelection {
  /** Restores only the keys with this prefix. Default: the whole backup. */
  readonly prefix?: string;
  /** Replaces `prefix` in the restored keys. */
  readonly into?: string;
  readonly existing?: Existing;
  readonly allowMixing?: true;
  readonly dryRun?: true;
  readonly ignoreStateHash?: true;
  /** The requests that the replay of a continuous backup leaves out. */
  readonly skipEntry?: readonly RequestPosition[];
  /** The files with the secret keys of an encrypted backup. */
  readonly identity?: readonly string[];
}

type Outcome = FullPreview | FullRestore | PrefixRestore;
export type RestoreResult = Outcome & {
  readonly location: string;
  /** The time of the restored state, or null if it is unknown. */
  readonly takenAt: string | null;
};

/** Verifies the backup at `location`, and restores it or a part of it. */
export async function restoreBackup(
  client: Client,
  location: string,
  options: RestoreRequest & MergeRules & { readonly reporter: Reporter; readonly signal: AbortSignal },
): Promise<RestoreResult> {
  const { reporter, signal } = options;
  // As notices, these warnings are also available as JSON.
  const warn = (warning: string): void => reporter.notice(`warning: ${warning}`);
  const beforeReplay = async (): Promise<void> => {
    if (options.prefix === undefined) await requireEmptyOrResumable(client, signal);
  };
  return withSource(location, { ...options, isRepeatable: true, beforeReplay }, async (source) => {
    if (source.isSelected) reporter.info(`${options.dryRun ? 'reading' : 'restoring'} ${source.name}`);
    // Verify the whole file first, so that nothing is restored from a damaged backup.
    const backup = await verifyBackup(source);
    if (source.isSelected && options.to === undefined && backup.totals.keys === 0) throw withoutKeys(backup);
    const info = (message: string): void => reporter.info(message);
    const progress = reporter.progress('restoring', 'keys');
    try {
      return {
        location: backup.name,
        takenAt: backup.head.takenAt,
        ...(await restore({ client, signal, source, backup, progress, info, warn }, options)),
      };
    } finally {
      progress.end();
    }
  });
}

function restore(restoring: Restoring, request: RestoreRequest & MergeRules): Promise<Outcome> {
  const { prefix, into, dryRun } = request;
  if (prefix !== undefined) return restoreSome(restoring, { prefix, into }, request);
  return dryRun ? previewWhole(restoring) : restoreWhole(restoring);
}

/** Restoring an empty state would only discard the history, from which a flush can still be undone. */
const withoutKeys = ({ name }: VerifiedBackup): KvraftError =>
  new KvraftError(
    'NOT_FOUND',
    `${name} has no keys: select an earlier state with --to or --from-cluster; kvraft backup list and kvraft backup deletions help to find it`,
  );
