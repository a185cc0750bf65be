import { createHash } from 'node:crypto';
import { resolve } from 'node:path';
import type { RestoreStatus } from '../../api/restore-status.ts';
import type { Client } from '../../client/index.ts';
import { KvraftError } from '../../common/errors.ts';
import type { RequestPosition } from '../../common/fatal-request.ts';
import { releaseOf } from '../../common/releases.ts';
import type { Reporter } from '../../common/reporter.ts';
import type { SourceFile } from '../../common/source-file.ts';
import type { PointSelection } from '../archive/selection.ts';
import type { MergeRules } from '../../api/transfer/merge.ts';
import type { Existing } from '../../api/transfer/merge-passes.ts';
import { withSource, type Conversion, type ConvertedBackup, type SourceOptions } from '../source.ts';
import { isUrl } from '../storage/location.ts';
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
import { hasData, type ReplaceRules } from './replace.ts';
import { noteIn, type RestoreNote } from './status.ts';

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

type Setup = RestoreRequest & { readonly reporter: Reporter; readonly signal: AbortSignal };

export interface ClusterRestore extends Setup {
  /** The result of `restoreStatusOf`. */
  readonly status: RestoreStatus | null;
  readonly rules: ReplaceRules;
  /** See `SourceOptions.convert`. `begin` throws if the cluster cannot take Redis's files. */
  readonly convertRedis: (source: SourceFile, begin: () => Conversion) => Promise<ConvertedBackup | null>;
}

/** Restores the keys with a prefix from the backup at `location`. */
export const restoreKeys = (
  client: Client,
  location: string,
  options: Setup & MergeRules & { readonly prefix: string },
): Promise<RestoreResult> =>
  withVerified(client, location, options, (restoring) =>
    restoreSome(restoring, { prefix: options.prefix, into: options.into }, options),
  );

/** Replaces the cluster's data with the backup or Redis's files at `location`. */
export function restoreCluster(
  client: Client,
  location: string,
  options: ClusterRestore,
): Promise<RestoreResult> {
  const { signal, status, rules, dryRun } = options;
  const note = noteFor(location, options);
  const to =
    options.to?.agoMs === undefined
      ? options.to
      : { ...options.to, value: note.startedMs - options.to.agoMs };
  const beforeReplay = async (): Promise<void> => {
    if (status === null) await requireEmptyOrResumable(client, signal);
    else if (await hasData(client, status, signal)) rules.requireConfirmable(status.keys);
  };
  const begin = (): Conversion => {
    if (status !== null) return { nowMs: note.startedMs, version: note.version };
    throw new KvraftError(
      'UNSUPPORTED_VERSION',
      `restoring Redis's files needs cluster version ${releaseOf('replacingRestores')}: finish the upgrade, or use kvraft load`,
    );
  };
  const convert: SourceOptions['convert'] = (file) => options.convertRedis(file, begin);
  return withVerified(client, location, { ...options, to, beforeReplay, convert }, (restoring) =>
    (dryRun ? previewWhole : restoreWhole)(restoring, { status, note, rules }),
  );
}

function withVerified(
  client: Client,
  location: string,
  options: Setup & Pick<SourceOptions, 'beforeReplay' | 'convert'>,
  restore: (restoring: Restoring) => Promise<Outcome>,
): Promise<RestoreResult> {
  const { reporter, signal } = options;
  // As notices, these warnings are also available as JSON.
  const warn = (warning: string): void => reporter.notice(`warning: ${warning}`);
  return withSource(location, { ...options, isRepeatable: true }, async (source) => {
    if (source.isSelected) reporter.info(`${options.dryRun ? 'reading' : 'restoring'} ${source.name}`);
    // Verify the whole file first, so that nothing is restored from a damaged backup.
    const backup = await verifyBackup(source);
    if (source.isSelected && options.to === undefined && backup.totals.keys === 0) throw withoutKeys(backup);
    const info = (message: string): void => reporter.info(message);
    const progress = reporter.progress('restoring', 'keys');
    const restoring = { client, signal, source, backup, reporter, progress, info, warn };
    try {
      return { location: backup.name, takenAt: takenAtOf(restoring), ...(await restore(restoring)) };
    } finally {
      progress.end();
    }
  });
}

/** The load reports the age of Redis's files itself. */
export const takenAtOf = ({ source, backup }: Restoring): string | null =>
  source.isConverted ? null : backup.head.takenAt;

/** A repeated command keeps the time of its first run, so that a duration in `--to` means the same moment. */
function noteFor(location: string, { to, fromCluster, skipEntry, status }: ClusterRestore): RestoreNote {
  const point = to?.agoMs ?? [to?.by, to?.value];
  const source = isUrl(location) || location === '-' ? location : resolve(location);
  const request = createHash('sha256')
    .update(JSON.stringify([source, point, fromCluster, skipEntry]))
    .digest('hex');
  const earlier = noteIn(status);
  if (earlier?.request === request)
    return { request, startedMs: earlier.startedMs, version: earlier.version };
  const startedMs = to?.agoMs === undefined ? Date.now() : to.value + to.agoMs;
  return { request, startedMs, version: status?.version ?? 0 };
}

/** Restoring an empty state would only discard the history, from which a flush can still be undone. */
const withoutKeys = ({ name }: VerifiedBackup): KvraftError =>
  new KvraftError(
    'NOT_FOUND',
    `${name} has no keys: select an earlier state with --to or --from-cluster; kvraft backup list and kvraft backup deletions help to find it`,
  );
