/** Compares the survivor with the cluster's continuous backup, which can hold acknowledged writes that the survivor has missed. */
import { markText, periodsOf, type Mark, type Timeline } from '../../backup/archive/timelines.ts';
import { readInventory } from '../../backup/inventory.ts';
import { localDirectoryOf, openStorage } from '../../backup/storage/location.ts';
import { isSystemError } from '../../common/errors.ts';
import type { Survivor } from '../../server/recovery/survivor.ts';
import { shellWord } from '../../base/shell-word.ts';
import { refused } from '../refused.ts';

export interface BackupOptions {
  readonly backup?: string;
  readonly ignoreBackup?: true;
}

/** Returns what the operator must know before the recovery. Throws if the backup has newer writes, unless they are to be given up. */
export async function checkBackup(
  survivor: Survivor,
  { backup, ignoreBackup }: BackupOptions,
): Promise<string[]> {
  const { clusterId, lastIndex, lastTerm, version, backupLocation: recorded } = survivor;
  if ((backup ?? recorded) === undefined) return [];
  const location = backup ?? recorded ?? '';
  const word = location === '' ? '<location>' : shellWord(location);
  const restore = `restore it into empty servers instead, with kvraft restore ${word} --from-cluster ${clusterId}`;
  const listed = async (): Promise<readonly Timeline[]> => {
    // A bucket or another machine is contacted only on request, because this one may lack the credentials.
    const readable = backup ?? (await localDirectoryOf(location));
    if (readable === null) return [];
    return (await readInventory(await openStorage(readable, new AbortController().signal))).timelines;
  };
  const timelines = await listed().catch((error: unknown) => {
    if (backup === undefined && isSystemError(error)) return [];
    throw error;
  });
  const periods = timelines.filter((each) => each.clusterId === clusterId).flatMap(periodsOf);
  const { end, timeline } = periods.toSorted((a, b) => a.end.index - b.end.index).at(-1) ?? {};
  if (end === undefined || timeline === undefined) {
    if (backup !== undefined) throw refused(`${backup} has no continuous backup of cluster ${clusterId}`);
    return [
      `The cluster has a continuous backup, which was not compared with this server: use --backup ${word} if this machine can read it.`,
      `If kvraft backup list ${word} ends seconds or more after this log, it has newer writes: to keep them, ${restore}.`,
    ];
  }
  // The end of a deposed leader's log can have other entries than those that were committed.
  const isHeld = ({ index, term }: Mark): boolean => index <= lastIndex && term <= lastTerm;
  const known = [...timeline.snapshots, ...timeline.segments]
    .filter(isHeld)
    .reduce((max, each) => Math.max(max, each.version), version);
  const state = `continuous backup in ${location} reaches entry ${end.index} of term ${end.term} at ${markText(end)}`;
  if (isHeld(end)) return [`This server has all writes that the backup has: the ${state}.`];
  if (end.version <= known)
    return [`The ${state}. Its newer entries change no key, but can change users, settings or TTLs.`];
  if (ignoreBackup) return [`The ${state}. Its newer writes will not be in the recovered cluster.`];
  throw refused(
    `the ${state}, but the log of this server ends at entry ${lastIndex} of term ${lastTerm}; to keep the newer writes, ${restore}; to give them up, add --ignore-backup`,
  );
}
