/** The counters of a value file that decide when it is collected. */
export interface FileUsage {
  readonly number: number;
  /** The size of the file, including its keys. */
  readonly bytes: number;
  readonly valueBytes: number;
  readonly usedBytes: number;
}

/** One collection takes this share of all bytes, which limits the space that the moved values need meanwhile. */
const BATCH_SHARE = 1 / 8;

/** Defragmentation rewrites a file unless more than this share of it is in use. */
export const DENSE_SHARES = {
  normal: 7 / 8,
  /** Scattered removals from collections rewrite their pages, and can use up the reserve with a little garbage in every file. */
  urgent: 63 / 64,
  /** Leaves no byte of a deleted value. */
  erasing: 1 - Number.EPSILON,
} as const;

export type Thoroughness = keyof typeof DENSE_SHARES;

/** A defragmentation of the files whose numbers are below `below`. */
export interface Defragmentation {
  readonly below: number;
  readonly denseShare: number;
}

/**
 * Chooses the files to collect next, emptiest first. A file qualifies if:
 *
 * - none of its values is in use;
 * - garbage exceeds the bytes in use by more than `slackBytes` overall, and at most half of the file is in use; or
 * - it is being defragmented, and is not dense.
 *
 * Once no file qualifies, the values in all files take at most twice the bytes in use, plus `slackBytes`.
 */
export function chooseGarbage<File extends FileUsage>(
  files: readonly File[],
  slackBytes: number,
  defragmentation: Defragmentation | null,
): File[] {
  const { below = 0, denseShare = 0 } = defragmentation ?? {};
  const total = files.reduce((sum, { valueBytes }) => sum + valueBytes, 0);
  const used = files.reduce((sum, { usedBytes }) => sum + usedBytes, 0);
  const shareMax = total > 2 * used + slackBytes ? 1 / 2 : 0;
  const candidates = files
    .filter((file) => usedShare(file) <= (file.number < below ? denseShare : shareMax))
    .sort((a, b) => usedShare(a) - usedShare(b));
  const chosen: File[] = [];
  let bytes = 0;
  for (const file of candidates) {
    if (bytes >= BATCH_SHARE * total) break;
    chosen.push(file);
    bytes += file.valueBytes;
  }
  return chosen;
}

/** Returns those files, in order, that can be collected by copying at most `bytesMax` in total. */
export function withinSpace<File extends FileUsage>(files: readonly File[], bytesMax: number): File[] {
  let left = Math.max(0, bytesMax);
  return files.filter((file) => {
    const fits = copiedBytes(file) <= left;
    if (fits) left -= copiedBytes(file);
    return fits;
  });
}

/** Estimates how many bytes the collection of a file copies. */
export const copiedBytes = (file: FileUsage): number => usedShare(file) * file.bytes;

const usedShare = ({ usedBytes, valueBytes }: FileUsage): number => usedBytes / valueBytes;
