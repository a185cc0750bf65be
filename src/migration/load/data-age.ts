import { ageText } from '../../base/age-text.ts';
import type { DataFile } from './data-file.ts';

/** Call this after the files have been read. The modification time counts only for `areOriginals`, and only if the contents have none. */
export async function describeAge(
  files: readonly DataFile[],
  areOriginals: boolean,
  nowMs: number,
): Promise<string> {
  const file = files.findLast(({ size }, at) => size > 0 || at === 0) as DataFile;
  const ownMs = file.hasCommands ? file.timestampMs : await file.savedMs();
  if (ownMs === null && !areOriginals) return 'the age of the data is unknown, because it has no timestamp';
  const timeMs = ownMs ?? file.modifiedMs;
  const time = new Date(timeMs).toISOString().replace(/\.\d+/, '');
  const event =
    ownMs === null ? 'its file was last modified' : file.hasCommands ? 'its last write was' : 'it was saved';
  return `the data is ${ageText(Math.max(0, nowMs - timeMs))} old: ${event} at ${time}`;
}
