/**
 * Where commands find their configuration and credentials in the container image. The image sets KVRAFT_IMAGE_CONFIG
 * instead of KVRAFT_CONFIG, because only a file that the user has not named is allowed to be missing.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { DEFAULT_USER } from '../../api/access-change.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { passwordLine } from '../../common/input/credentials.ts';
import { decodeText } from '../../common/input/text.ts';
import type { Environment } from '../../server/config/fields.ts';
import { singleFileOf } from '../../server/config/plain-config.ts';

export const DEFAULT_CONFIG = 'config.json';

/** The configuration of a server that has joined, in its data directory. Each start updates it if the cluster responds. */
export const JOINED_FILE = 'joined.json';

/** The subdirectory of Redis's `dir` in which `kvraft redis-server` keeps everything. It has the layout of the image's volume. */
export const REDIS_VOLUME = 'kvraft';

/** Commands log in with this token, which `kvraft redis-server` writes beside its configuration. */
export const REDIS_TOKEN_FILE = 'redis-server.token';

/** The administrator who has that token. */
export const OPERATOR = 'kvraft';

export interface Login {
  readonly user: string;
  readonly password: string;
}

export interface ImageLayout {
  /** Where the user mounts a configuration. */
  readonly mountedFile: string;
  /** The image lacks the directory of that file, so the directory shows that something was mounted. */
  readonly isMounted: boolean;
  readonly volume: string;
  /** The configuration of a single server. It exists only while the volume belongs to such a server. */
  readonly singleFile: string;
}

export { singleFileOf };

/** Returns null outside the image. */
export function imageLayout(environment: Environment): ImageLayout | null {
  const { KVRAFT_IMAGE_CONFIG: mountedFile = '', KVRAFT_PATH: path = 'data' } = environment;
  if (mountedFile === '') return null;
  const volume = resolve(path.trim());
  return {
    mountedFile,
    isMounted: existsSync(dirname(mountedFile)),
    volume,
    singleFile: singleFileOf(volume),
  };
}

/** The names of the data directories on the volume. */
export function dataDirectories(
  { volume }: Pick<ImageLayout, 'volume'>,
  entriesOf: (path: string) => string[] = readdirSync,
): string[] {
  try {
    return entriesOf(volume).filter((name) => /^(?:server|monitor)-\d+$/.test(name));
  } catch {
    // A server reports an unusable volume when it writes to it.
    return [];
  }
}

/** The ID of the volume's server, if that server joined its cluster and has no mounted configuration. */
export function joinedId(layout: ImageLayout | null): number | undefined {
  if (layout === null || existsSync(layout.mountedFile)) return undefined;
  const [name, ...others] = dataDirectories(layout);
  const hasJoined = name !== undefined && existsSync(join(layout.volume, name, JOINED_FILE));
  return hasJoined && others.length === 0 ? Number(name.replace('server-', '')) : undefined;
}

/** The configuration of a `kvraft redis-server` in the working directory, or else of the container's server, or null. */
export function impliedConfig(environment: Environment): string | null {
  if (existsSync(singleFileOf(REDIS_VOLUME)) && !existsSync(DEFAULT_CONFIG))
    return resolve(singleFileOf(REDIS_VOLUME));
  const layout = imageLayout(environment);
  if (layout === null) return null;
  if (existsSync(layout.singleFile)) return layout.singleFile;
  const id = joinedId(layout);
  return id === undefined ? layout.mountedFile : join(layout.volume, `server-${id}`, JOINED_FILE);
}

/** The volume of the server that has this configuration, or else of the container's server. Null if there is no such server. */
export function volumeOf(config: string | null, environment: Environment): string | null {
  const own = config === null ? null : resolve(config, '..', '..');
  if (own !== null && singleFileOf(own) === resolve(config ?? '')) return own;
  const layout = imageLayout(environment);
  return layout !== null && dataDirectories(layout).length > 0 ? layout.volume : null;
}

/**
 * The user and password that a single server requires, and with which commands in its container log in. Returns null
 * outside the image, or if no password is set.
 */
export function imageLogin(environment: Environment): Login | null {
  const { KVRAFT_USER: user = DEFAULT_USER, KVRAFT_PASSWORD: text, KVRAFT_PASSWORD_FILE: file } = environment;
  if (imageLayout(environment) === null) return null;
  const password = text ?? (file === undefined ? undefined : readPassword(file.trim()));
  return password === undefined ? null : { user, password };
}

export const hasImagePassword = (environment: Environment): boolean =>
  imageLayout(environment) !== null &&
  (environment['KVRAFT_PASSWORD'] ?? environment['KVRAFT_PASSWORD_FILE']) !== undefined;

function readPassword(file: string): string {
  let password: string | null;
  try {
    password = passwordLine(decodeText(file, readFileSync(file)));
  } catch (cause) {
    throw new KvraftError('INVALID_CONFIG', `KVRAFT_PASSWORD_FILE: ${messageOf(cause)}`, { cause });
  }
  if (password !== null && password !== '') return password;
  throw new KvraftError(
    'INVALID_CONFIG',
    `KVRAFT_PASSWORD_FILE: ${file} must contain a password on one line`,
  );
}
