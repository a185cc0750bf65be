import { statSync } from 'node:fs';

/** True for a pipe, terminal or device. */
export function isSpecial(file: string): boolean {
  const stats = statSync(file, { throwIfNoEntry: false });
  return stats !== undefined && !stats.isFile() && !stats.isDirectory();
}

/** The name of a file while it is being written. */
export const partialName = (file: string): string => `${file}.partial`;
