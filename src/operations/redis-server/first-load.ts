/** Decides at each start whether to load Redis's files, and loads them. */
import { counted } from '../../base/counted.ts';
import type { Logger } from '../../base/logger.ts';
import type { Client } from '../../client/index.ts';
import { messageOf, type KvraftError } from '../../common/errors.ts';
import type { Reporter } from '../../common/reporter.ts';
import { fileToLoad, fingerprintsOf, rdbVersionOf, type Fingerprint } from './redis-files.ts';
import { invalid } from './syntax.ts';
import type { Translation } from './translate.ts';
import type { Comparison, Volume } from './volume.ts';

const PROGRESS_EVERY_MS = 5_000;

export interface LoadPlan {
  /** Null if there is no data. */
  readonly file: string | null;
  /** From before the load, so that the next start notices a Redis that was still running. */
  readonly files: readonly Fingerprint[];
}

const conflict = ({ volume }: Volume, { changed, choices }: Comparison): KvraftError =>
  invalid(
    [
      `Redis has changed ${changed.join(', ')} since kvraft last loaded or wrote its files, and kvraft may have other writes. Choose one:`,
      `  --use-data ${choices.redis}   loads Redis's files, and moves kvraft's data to ${volume}/replaced`,
      `  --use-data ${choices.kvraft}  keeps kvraft's data, and leaves Redis's files as they are`,
      'Add the flag to the command of this server for one start.',
    ].join('\n'),
  );

/** Returns null if the server continues with its own data. Otherwise, the volume then has none. Throws if the user must choose. */
export async function planLoad(
  volume: Volume,
  translation: Translation,
  logger: Logger,
): Promise<LoadPlan | null> {
  const { files: names, choices, directory } = translation;
  if (volume.hasLostData)
    throw invalid(
      `the data directory is missing from ${volume.volume}, and Redis's files can be older: put it back, or move ${volume.volume} away to load those files`,
    );
  const comparison = volume.isLoaded ? await volume.compare(names) : null;
  if (comparison !== null && keepsData(volume, comparison, translation, logger)) return null;
  const files = comparison?.files ?? (await fingerprintsOf(directory, names));
  const file = await fileToLoad(directory, names, choices, logger);
  if (comparison !== null)
    logger.warn(
      {},
      `loading Redis's files again, because they have changed; kvraft's earlier data is now in ${volume.archiveData()}`,
    );
  else if (volume.has('loading')) logger.warn({}, 'the last load did not complete: starting it again');
  volume.discardLoad();
  volume.mark('loading');
  return { file, files };
}

function keepsData(
  volume: Volume,
  comparison: Comparison,
  { files: names, choices }: Translation,
  logger: Logger,
): boolean {
  const { files, changed } = comparison;
  if (changed.length === 0) {
    // Redis's files can be absent for a while, or under names that this start does not use.
    const absent = volume.record.files.filter(({ name }) => !files.some((file) => file.name === name));
    try {
      volume.updateRecord({ files: [...files, ...absent], names });
    } catch (error) {
      // A server with a full disk must start, so that clients can delete keys.
      logger.warn({}, `cannot update the record of Redis's files: ${messageOf(error)}`);
    }
    return true;
  }
  if (choices.includes(comparison.choices.kvraft)) {
    volume.unmark('unchanged');
    volume.updateRecord({ files, names, version: null, isWriteBack: false });
    return true;
  }
  if (volume.has('unchanged') || choices.includes(comparison.choices.redis)) return false;
  throw conflict(volume, comparison);
}

const reporterOf = (logger: Logger): Reporter => ({
  info: (message) => logger.info({}, message),
  notice: (message) => logger.info({}, message),
  warn: (message) => logger.warn({}, message),
  progress(what, unit) {
    let loggedMs = performance.now();
    const update = (done: number, total: number): void => {
      if (performance.now() - loggedMs < PROGRESS_EVERY_MS) return;
      loggedMs = performance.now();
      logger.info({}, `${what}: ${done} of ${total} ${unit}`);
    };
    return { update, end: () => undefined };
  },
});

/** Loads the data into an empty server, and then records that the volume is complete. */
export async function load(
  { file, files }: LoadPlan,
  volume: Volume,
  client: Client,
  { files: names, skipsUnsupported: skipUnsupported }: Translation,
  logger: Logger,
): Promise<void> {
  if (file !== null) {
    logger.info({}, `loading ${file}; the Redis port opens afterwards`);
    const { loadRedisData } = await import('../../migration/load/load-redis-data.ts');
    const { keys, expired } = await volume.withTemporaryFiles('tmp', () =>
      loadRedisData(client, file, { skipUnsupported, reporter: reporterOf(logger) }),
    );
    logger.info(
      { keys, expired },
      `loaded ${counted(keys, 'key')}; kvraft does not update Redis's files from now on`,
    );
  } else logger.info({}, `starting without data, because there is no file to load in ${volume.directory}`);
  const { version } = await client.status();
  const rdbVersion = await rdbVersionOf(volume.directory, files);
  volume.updateRecord({ files, names, version, rdbVersion, isWriteBack: false });
  volume.unmark('loading');
}
