import { statSync, writeFileSync } from 'node:fs';

/** True for a pipe, terminal or device. */
export function isSpecial(file: string): boolean {
  const stats = statSync(file, { throwIfNoEntry: false });
  return stats !== undefined && !stats.isFile() && !stats.isDirectory();
}

/** The name of a file while it is being written. */
export const partialName = (file: string): string => `${file}.partial`;

/** Writes to a path that the user has named. It can be a pipe, a link or a mounted file, none of which a rename would keep. */
// oxlint-disable-next-line one-way/replace-file
export const writeOutput = (file: string, text: string): void => writeFileSync(file, text);
