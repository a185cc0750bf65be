import { accessSync, constants, statSync } from 'node:fs';
import { basename, dirname, isAbsolute, resolve } from 'node:path';
import { isOwnHost } from '../../base/own-host.ts';
import { invalid } from '../../common/errors.ts';
import { DirectoryStorage } from './directory.ts';
import { chosenPartBytes } from './s3-parts.ts';
import { parseSshUrl, sshUrl } from './ssh-url.ts';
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

export const isUrl = (text: string): boolean => (parseSshUrl(text) ?? parseS3Url(text)) !== null;

/** Names a storage for other machines, which reach this one at `host`. Without a host, a directory has only its absolute path. */
export function publicLocation({ prefix }: Storage, host: string | null): string {
  if (isUrl(prefix)) return prefix;
  return host === null || process.platform !== 'linux'
    ? resolve(prefix)
    : sshUrl({ host, directory: resolve(prefix) });
}

/** Returns the path for the result of `publicLocation`, if that is a directory of this machine that this user can read. */
export async function localDirectoryOf(location: string): Promise<string | null> {
  const { host, directory = location } = parseSshUrl(location) ?? {};
  if (!isAbsolute(directory) || (host !== undefined && !(await isOwnHost(host)))) return null;
  try {
    accessSync(directory, constants.R_OK | constants.X_OK);
    return isDirectory(directory) ? directory : null;
  } catch {
    return null;
  }
}

export const isDirectory = (path: string): boolean =>
  statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;

/** Opens a directory of this or another machine, or a path in a bucket. `signal` cancels its network requests. `warn` is called if deleting frees no space. */
export async function openStorage(
  text: string,
  signal: AbortSignal,
  warn?: (message: string) => void,
): Promise<Storage> {
  const remote = parseSshUrl(text);
  if (remote !== null) return new (await import('./ssh.ts')).SshStorage(remote, signal);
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

/** In a bucket, a directory ends with a slash. On another machine, it is any path that is not named like a backup. */
export function isDirectoryLocation(text: string): boolean {
  if (parseSshUrl(text) !== null) return !/\.kvb(?:\.age)?$/.test(text);
  const url = parseS3Url(text);
  return text.endsWith('/') || (url === null ? text !== '-' && isDirectory(text) : url.key === '');
}

/** Opens a location that is either one object or a directory. */
export async function openLocation(text: string, signal: AbortSignal): Promise<Location> {
  if (isDirectoryLocation(text)) return { storage: await openStorage(text, signal), name: null };
  if (!isUrl(text)) return { storage: new DirectoryStorage(dirname(text)), name: basename(text) };
  const nameAt = text.lastIndexOf('/') + 1;
  return { storage: await openStorage(text.slice(0, nameAt), signal), name: text.slice(nameAt) };
}
