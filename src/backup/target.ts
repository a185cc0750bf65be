import { writeFile } from 'node:fs/promises';
import { isSpecial } from '../common/output-files.ts';
import { backupName } from './catalog.ts';
import type { Encrypt } from './encryption.ts';
import { openLocation, parseS3Url, type Location } from './storage/location.ts';
import type { Chunks } from './storage/storage.ts';

/** The destination of a backup. */
export interface BackupTarget {
  /** True if a new attempt can replace a failed one. */
  readonly canRestart: boolean;
  /** Writes a whole backup, and returns its path or URL. */
  write(chunks: Chunks, backup: { readonly takenAtMs: number; readonly isEmpty: boolean }): Promise<string>;
}

/** The location `-` stands for `output`. */
export async function targetOf(
  location: string,
  encrypt: Encrypt | null,
  output: { write(bytes: Uint8Array): Promise<void> },
  signal: AbortSignal,
): Promise<BackupTarget> {
  const isPipe = location === '-' || (parseS3Url(location) === null && isSpecial(location));
  if (!isPipe) return storageTarget(await openLocation(location, signal), encrypt);
  const target = {
    canRestart: true,
    async write(plain: Chunks) {
      target.canRestart = false;
      const chunks = encrypt?.(plain) ?? plain;
      if (location === '-') for await (const chunk of chunks) await output.write(chunk);
      else await writeFile(location, chunks, { flag: 'a' });
      return location;
    },
  };
  return target;
}

/** In a directory, each backup gets a generated name. */
export const storageTarget = ({ storage, name }: Location, encrypt: Encrypt | null): BackupTarget => ({
  canRestart: true,
  async write(chunks, { takenAtMs, isEmpty }) {
    const object = name ?? backupName(takenAtMs, { isEmpty, isEncrypted: encrypt !== null });
    await storage.write(object, encrypt?.(chunks) ?? chunks);
    return storage.prefix + object;
  },
});
