import { writeFile } from 'node:fs/promises';
import { assert } from '../base/assert.ts';
import { isSpecial } from '../common/output-files.ts';
import type { Claim } from './catalog.ts';
import type { Encrypt } from './encryption.ts';
import type { Descent } from './lineage.ts';
import { EncryptionDropped, LocationWriter, type Encryption } from './location-writer.ts';
import { isDirectoryLocation, openLocation, openStorage, parseS3Url } from './storage/location.ts';
import type { Chunks } from './storage/storage.ts';

interface NewBackup extends Omit<Claim, 'clusterId'> {
  readonly isEmpty: boolean;
  readonly descent: () => Promise<Descent>;
}

/** The destination of a backup. */
export interface BackupTarget {
  /** True if a new attempt can replace a failed one. */
  readonly canRestart: boolean;
  /** Writes a whole backup, and returns its path or URL. */
  write(chunks: Chunks, backup: NewBackup): Promise<string>;
}

/** One file or stream, whose name does not depend on what it holds. */
export interface FileTarget extends BackupTarget {
  write(chunks: Chunks): Promise<string>;
}

interface Output {
  write(bytes: Uint8Array): Promise<void>;
}

/** The location `-` stands for `output`. */
export async function targetOf(
  location: string,
  encryption: Encryption,
  output: Output,
  signal: AbortSignal,
): Promise<BackupTarget> {
  if (isDirectoryLocation(location))
    return directoryTarget(new LocationWriter(await openStorage(location, signal), encryption));
  const { encrypt, allowsPlaintext } = encryption;
  if (location.endsWith('.age') && encrypt === null && !allowsPlaintext)
    throw new EncryptionDropped(`${location} is the name of an encrypted backup`);
  return fileTargetOf(location, encrypt, output, signal);
}

/** In a directory, each backup gets a generated name. */
export const directoryTarget = (writer: LocationWriter): BackupTarget => ({
  canRestart: true,
  write: async (chunks, backup) =>
    writer.storage.prefix + (await writer.add(chunks, await backup.descent(), backup)),
});

export async function fileTargetOf(
  location: string,
  encrypt: Encrypt | null,
  output: Output,
  signal: AbortSignal,
): Promise<FileTarget> {
  const isPipe = location === '-' || (parseS3Url(location) === null && isSpecial(location));
  const stored = isPipe ? null : await openLocation(location, signal);
  const target = {
    canRestart: true,
    async write(plain: Chunks) {
      target.canRestart = !isPipe;
      const chunks = encrypt?.(plain) ?? plain;
      if (stored !== null) {
        assert(stored.name !== null, 'the location is not a directory');
        await stored.storage.write(stored.name, chunks);
        return stored.storage.prefix + stored.name;
      }
      if (location === '-') for await (const chunk of chunks) await output.write(chunk);
      else await writeFile(location, chunks, { flag: 'a' });
      return location;
    },
  };
  return target;
}
