/** Redis's files on a server that does not load them at this start, because it has its data from a cluster. */
import type { Logger } from '../../../base/logger.ts';
import { messageOf } from '../../../common/errors.ts';
import type { RedisFiles } from '../../../server/members/replicaof/changed-files.ts';
import type { Translation } from '../translate.ts';
import type { Volume } from '../volume.ts';
import type { Position } from './position.ts';
import { isCache } from './replica-config.ts';

/** For a server that has checked or loaded its files by itself. */
export const NO_CHANGED_FILES: RedisFiles = {
  changed: [],
  differenceFrom: async () => null,
  dismiss: async () => undefined,
  choose: () => undefined,
};

export async function memberFiles(
  volume: Volume,
  translation: Translation,
  logger: Logger,
): Promise<RedisFiles> {
  const { directory, files: names, choices, replication } = translation;
  const { clock, reader } = volume.machine;
  const comparison = await volume.compare(names);
  const isPrimary = replication.primary === null && volume.member.stage === 'member';
  const file = (): Promise<string | null> => reader.fileToLoad(directory, names, choices, logger);
  const position = async (): Promise<Position | null> => {
    const path = await file();
    const digest = path === null ? undefined : await reader.digestOf(path, clock.wallMs());
    return reader.positionOf(path, directory, names, digest);
  };
  const dismiss = async (isChosen: boolean): Promise<void> => {
    const unreadable = (error: unknown): object => {
      logger.warn({}, `the replicas cannot compare their files with this server's: ${messageOf(error)}`);
      return {};
    };
    const shared =
      isChosen && isPrimary
        ? await volume.withTemporaryFiles(position).then((loaded) => ({ loaded }), unreadable)
        : {};
    volume.recordSync({ files: comparison.files, names, version: null, isWriteBack: false, ...shared });
  };
  // A copy of the same file into the primary's directory is meant as a restore.
  const isRestorable = replication.primary === null && volume.member.stage !== 'waiting';
  const changed = [...comparison.changed, ...(isRestorable ? comparison.restored : [])];
  const isChosen = choices.includes(comparison.choices.kvraft);
  // Redis leaves the dump of a replica's last full synchronization even without persistence.
  const isDispensable = isChosen || (isCache(translation) && !isPrimary);
  if (changed.length > 0 && isDispensable) await dismiss(isChosen);
  return {
    changed: isDispensable ? [] : changed,
    differenceFrom: (loaded) =>
      volume.withTemporaryFiles(async () =>
        reader.laterChanges({ file: await file(), directory, names }, loaded as Position | null),
      ),
    dismiss,
    choose: () => void (volume.choice = comparison.choices.redis),
  };
}
