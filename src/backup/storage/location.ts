import { statSync } from 'node:fs';
import { basename, dirname, resolve } from 'node:path';
import { invalid } from '../../common/errors.ts';
import { DirectoryStorage } from './directory.ts';
import { chosenPartBytes } from './s3-parts.ts';
import type { Storage } from './storage.ts';

export interface Location {
  readonly storage: Storage;
  /** The name of one object, or null if the location is a directory. */
  readonly name: string | null;
}

/** Returns null for a local path. As in the AWS CLI, the key is literal and not percent-encoded. */
export function parseS3Url(text: string): { readonly bucket: string; readonly key: string } | null {
  if (!/^[a-z][a-z\d+]+:\/\//i.test(text)) return null;
  const [, bucket, key = ''] = /^s3:\/\/([\w.-]+)(?:\/(.*))?$/is.exec(text) ?? [];
  if (bucket !== undefined) return { bucket, key };
  // The message omits the URL, which may contain a password.
  throw invalid(
    'a backup location must be a path or s3://bucket/path; for a service other than Amazon S3, also set AWS_ENDPOINT_URL',
  );
}

/** The path or URL of a storage, from any working directory. */
export const absoluteLocation = ({ prefix }: Storage): string =>
  prefix.startsWith('s3://') ? prefix : resolve(prefix);

export const isDirectory = (path: string): boolean =>
  statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;

/** Opens a directory or a path in a bucket. `signal` cancels its network requests. `warn` is called if deleting frees no space. */
export async function openStorage(
  text: string,
  signal: AbortSignal,
  warn?: (message: string) => void,
): Promise<Storage> {
  const url = parseS3Url(text);
  if (url === null) {
    if (isDirectory(text)) return new DirectoryStorage(text);
    throw invalid(`${text} must be an existing directory, or s3://bucket/path`);
  }
  const [{ createS3Client }, { S3Storage }] = await Promise.all([
    import('./s3-client.ts'),
    import('./s3.ts'),
  ]);
  const path = url.key === '' || url.key.endsWith('/') ? url.key : `${url.key}/`;
  return new S3Storage(await createS3Client(), url.bucket, path, signal, {
    partBytes: chosenPartBytes(process.env),
    warn,
  });
}

/** In a bucket, a directory ends with a slash. */
export function isDirectoryLocation(text: string): boolean {
  const url = parseS3Url(text);
  return text.endsWith('/') || (url === null ? text !== '-' && isDirectory(text) : url.key === '');
}

/** Opens a location that is either one object or a directory. */
export async function openLocation(text: string, signal: AbortSignal): Promise<Location> {
  const url = parseS3Url(text);
  if (isDirectoryLocation(text)) return { storage: await openStorage(text, signal), name: null };
  if (url === null) return { storage: new DirectoryStorage(dirname(text)), name: basename(text) };
  const nameAt = text.lastIndexOf('/') + 1;
  return { storage: await openStorage(text.slice(0, nameAt), signal), name: text.slice(nameAt) };
}
