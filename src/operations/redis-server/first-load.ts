/** Decides at each start whether to load Redis's files, and loads them. */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { RdbError, VERSION } from '../../api/redis/rdb/format.ts';
import { counted } from '../../base/counted.ts';
import type { Logger } from '../../base/logger.ts';
import type { Client } from '../../client/index.ts';
import { hasCode, KvraftError, messageOf } from '../../common/errors.ts';
import { supports } from '../../common/releases.ts';
import type { Reporter } from '../../common/reporter.ts';
import { isDiskFull, lacksSpace } from '../../storage/store/backend.ts';
import { recordReplacement } from '../../server/members/replicaof/member-record.ts';
import type { RunningServer } from '../../server/runtime/setup.ts';
import { OPERATOR } from '../config/layout.ts';
import { spaceAdvice } from './load-space.ts';
import { entriesIn, type Fingerprint } from './redis-files.ts';
import { DigestBuilder, type Digest } from './replicas/content-digest.ts';
import { archiveFiles } from './save-files.ts';
import type { FileNames } from './settings.ts';
import { invalid } from './syntax.ts';
import type { Translation } from './translate.ts';
import type { Comparison, Volume } from './volume.ts';

export interface LoadPlan {
  /** Null if there is no data. */
  readonly file: string | null;
  /** They describe the files before the load, so that the next start notices a Redis that was still running. */
  readonly files: Promise<readonly Fingerprint[]>;
}

/** The append-only files that Redis would load instead of a snapshot that is new, although they are not. */
function hidingSnapshot(
  { directory }: Volume,
  { changed, restored }: Comparison,
  names: FileNames,
): string[] {
  if (!names.isAppendOnly || [...changed, ...restored].some((name) => name !== names.snapshot)) return [];
  return entriesIn(directory, names).filter((name) => name !== names.snapshot);
}

function conflict(
  { volume }: Volume,
  { changed, restored, choices }: Comparison,
  hiding: readonly string[],
): KvraftError {
  const event =
    changed.length > 0
      ? `Redis has changed ${changed.join(', ')} since kvraft last loaded or wrote its files`
      : `${restored.join(', ')} has been copied into place`;
  const [obstacle, source] =
    hiding.length > 0
      ? [`Redis would load ${hiding.join(', ')} instead`, 'the snapshot']
      : ['kvraft may have other writes', "Redis's files"];
  return invalid(
    [
      `${event}, and ${obstacle}. Choose one:`,
      `  --use-data ${choices.redis}   loads ${source}, and moves kvraft's data to ${volume}/replaced`,
      `  --use-data ${choices.kvraft}  keeps kvraft's data; the next save moves Redis's files there`,
      'Add the flag to the command of this server for one start.',
    ].join('\n'),
  );
}

/** Returns null if the server continues with its own data. Otherwise, the volume then has none. Throws if the user must choose. */
export async function planLoad(
  volume: Volume,
  translation: Translation,
  logger: Logger,
): Promise<LoadPlan | null> {
  const { files: names, choices, directory } = translation;
  const { reader } = volume.machine;
  if (volume.hasIncompleteLoad) {
    logger.warn({}, 'the last load did not complete');
    volume.discardLoad();
  }
  if (volume.hasLostData)
    throw invalid(
      `the data directory is missing from ${volume.volume}, and Redis's files can be older: put it back, or move ${volume.volume} away to load those files`,
    );
  const comparison = volume.isLoaded ? await volume.compare(names) : null;
  if (comparison !== null && keepsData(volume, comparison, translation, logger)) return null;
  const hiding = comparison === null ? [] : hidingSnapshot(volume, comparison, names);
  if (hiding.length > 0) logger.warn({}, `moved ${hiding.join(', ')} to ${archiveFiles(volume, hiding)}`);
  const file = await reader.fileToLoad(directory, names, choices, logger);
  const files = reader.fingerprintsOf(directory, names, comparison?.files);
  // The load reports a failure.
  files.catch(() => undefined);
  if (comparison === null) volume.mark('loading');
  else
    logger.warn(
      {},
      `loading Redis's files again, because they have changed; kvraft's earlier data is now in ${volume.archiveData()}`,
    );
  return { file, files };
}

function keepsData(
  volume: Volume,
  comparison: Comparison,
  { files: names, choices }: Translation,
  logger: Logger,
): boolean {
  const { files, changed, restored } = comparison;
  // The other members can have acknowledged writes since this one has stopped.
  const isMember = volume.member.stage === 'member';
  if (changed.length === 0 && (restored.length === 0 || (volume.has('unchanged') && !isMember))) {
    // Redis's files can be absent for a while, or under names that this start does not use.
    const absent = volume.record.files.filter(({ name }) => !files.some((file) => file.name === name));
    try {
      volume.recordSync({ files: [...files, ...absent], names });
    } catch (error) {
      // A server with a full disk must start, so that clients can delete keys.
      logger.warn({}, `cannot update the record of Redis's files: ${messageOf(error)}`);
    }
    return true;
  }
  if (isMember) return ![volume.choice, ...choices].includes(comparison.choices.redis);
  if (choices.includes(comparison.choices.kvraft)) {
    volume.unmark('unchanged');
    volume.recordSync({ files, names, version: null, isWriteBack: false });
    return true;
  }
  const hiding = hidingSnapshot(volume, comparison, names);
  const isDispensable = volume.has('unchanged') || volume.has('nosave');
  if ((isDispensable && hiding.length === 0) || choices.includes(comparison.choices.redis)) return false;
  throw conflict(volume, comparison, hiding);
}

export interface LoadParts {
  readonly volume: Volume;
  readonly server: Pick<RunningServer, 'version' | 'directLoad'>;
  readonly translation: Translation;
  readonly logger: Logger;
}

/** Builds the state of an empty server, which must have its users, and then records that the volume is complete. */
export async function load(
  file: string,
  plan: LoadPlan,
  parts: LoadParts,
  reporter: Reporter,
): Promise<void> {
  const { volume, server, translation, logger } = parts;
  // An empty append-only file is valid, and the loader cannot distinguish the two.
  if (file === join(volume.directory, translation.files.snapshot) && statSync(file).size === 0)
    throw invalid(`${file} is empty, and so is not a valid snapshot: replace or delete it`);
  logger.info({}, `loading ${file}; until that is complete, commands that use data fail with LOADING`);
  const { loadDirectly } = await import('../../migration/load/load-redis-data.ts');
  const { DirectRedis } = await import('../../migration/aof/direct-redis.ts');
  const target = server.directLoad();
  await target.advance();
  const redis = new DirectRedis(target, OPERATOR);
  let summary: DigestBuilder | undefined;
  const { keys, expired } = await volume.withTemporaryFiles(() =>
    loadDirectly(redis, file, {
      skipUnsupported: translation.skipsUnsupported,
      reporter,
      newSummary: () => (summary = new DigestBuilder(Date.now())),
    }),
  );
  await target.advance();
  await redis.end();
  const { version } = server;
  await target.publish();
  await recordLoad(plan, parts, version, summary?.digest);
  target.end();
  logger.info({ keys, expired }, `loaded ${counted(keys, 'key')}`);
}

/** Discards a load that has failed, and adds the next steps to its error. An unexpected error stays as it is, with its stack trace. */
export function failLoad(
  cause: unknown,
  volume: Pick<Volume, 'directory' | 'isLoaded' | 'discardLoad'>,
): never {
  volume.discardLoad();
  const { directory, isLoaded } = volume;
  if (!(cause instanceof KvraftError) && !isDiskFull(cause)) throw cause;
  const error = cause instanceof KvraftError ? cause : new KvraftError('NO_SPACE', messageOf(cause));
  const lines = [error.message];
  if (lacksSpace(error)) lines.push(`The incomplete load has been removed. ${spaceAdvice(directory)}`);
  if (error.cause instanceof RdbError && error.cause.fault !== 'newer')
    lines.push(`Put an intact copy of Redis's files into ${directory}.`);
  lines.push("Redis's files are unchanged, and the next start loads them from the beginning.");
  if (isLoaded) lines.push("kvraft's earlier data is back in place: to keep it, move those files away.");
  throw new KvraftError(error.code, lines.join('\n'));
}

export async function recordLoad(
  { file, ...plan }: LoadPlan,
  { volume, translation: { files: names } }: Pick<LoadParts, 'volume' | 'translation'>,
  version: number,
  digest?: Digest,
): Promise<void> {
  const { reader } = volume.machine;
  const files = await plan.files;
  const rdbVersion = await reader.rdbVersionOf(volume.directory, files, volume.record.rdbVersion);
  const loaded = await reader.positionOf(file, volume.directory, names, digest);
  volume.recordSync({ files, names, version, rdbVersion, isWriteBack: false, loaded });
  recordReplacement(volume);
  volume.unmark('loading');
}

/** Makes the dumps of all members prefer the format of the files that this volume has loaded, unless the setting has a value, even 0. */
export async function shareOrigin(
  client: Client,
  { volume, logger }: Pick<LoadParts, 'volume' | 'logger'>,
  release: number,
): Promise<void> {
  const { rdbVersion } = volume.record;
  if (rdbVersion === undefined || !supports(release, 'originFormat')) return;
  const settings = await client.settings.list();
  if (settings.some(({ name, source }) => name === 'redisRdbVersion' && source === 'cluster')) return;
  try {
    await client.settings.set('redisRdbVersion', Math.min(Number(rdbVersion), VERSION.redisMax));
  } catch (error) {
    // A server with a full disk must start, so that clients can delete keys.
    if (!hasCode(error, 'NO_SPACE')) throw error;
    logger.warn({}, `cannot set redisRdbVersion before the next start: ${messageOf(error)}`);
  }
}
