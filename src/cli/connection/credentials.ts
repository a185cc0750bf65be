import { readFileSync, statSync } from 'node:fs';
import { DEFAULT_USER } from '../../api/access-change.ts';
import { messageOf, misconfigured } from '../../common/errors.ts';
import { credentialsLines, tryLogin } from '../../common/input/credentials.ts';
import { decodeLeniently, lineError } from '../../common/input/text.ts';
import { addressText, parseAddress, type ServerAddress } from '../../client/address.ts';
import { connect, type Client, type ConnectOptions, type Credentials } from '../../client/index.ts';
import type { Environment } from '../../server/config/fields.ts';
import { imageLogin } from '../../operations/config/layout.ts';
import { inHome } from '../../common/own-directories.ts';
import { askSecret } from '../terminal/secret-input.ts';

/** The group and other permission bits. Any user who can read the credentials file can impersonate its owner. */
const OTHERS = 0o077;

/** Caches the password prompt, so that a command that connects several times prompts only once. */
let asked: Promise<string> | null = null;

/**
 * Finds the credentials in KVRAFT_TOKEN, then KVRAFT_PASSWORD for KVRAFT_USER or `default`, then the credentials file.
 * Returns null if there are none. If a user is set without a password, prompts for it on a terminal.
 */
export async function findCredentials(
  servers: readonly (string | ServerAddress)[],
  environment: Environment,
): Promise<Credentials | null> {
  const { KVRAFT_TOKEN: token = '', KVRAFT_USER: user = '', KVRAFT_PASSWORD: password = '' } = environment;
  if (token !== '') return { token };
  if (password !== '') return { user: user || DEFAULT_USER, password };
  const ofContainer = imageLogin(environment);
  if (ofContainer !== null) return ofContainer;
  const known = savedCredentials(servers, environment, user);
  if (known !== null || user === '') return known;
  if (process.stdin.isTTY) return { user, password: await (asked ??= askSecret(`Password for ${user}: `)) };
  throw misconfigured(
    `KVRAFT_USER is ${user}, but there is no password: set KVRAFT_PASSWORD, or use KVRAFT_TOKEN instead`,
  );
}

/** Whether a command would try to log in at these servers. */
export const hasCredentials = (
  servers: readonly (string | ServerAddress)[],
  environment: Environment,
): boolean =>
  ['KVRAFT_TOKEN', 'KVRAFT_USER', 'KVRAFT_PASSWORD'].some((name) => (environment[name] ?? '') !== '') ||
  savedCredentials(servers, environment, '') !== null;

function savedCredentials(
  servers: readonly (string | ServerAddress)[],
  environment: Environment,
  user: string,
): Credentials | null {
  const file = environment['KVRAFT_CREDENTIALS'] ?? inHome('.kvraft_credentials');
  return file === null ? null : inFile(file, new Set(servers.map(normalAddress)), user);
}

/** `connect`, for options that include the result of `findCredentials`. */
export const logIn = (options: ConnectOptions): Promise<Client> => tryLogin(options, connect);

const normalAddress = (server: unknown): string => addressText(parseAddress(server)).toLowerCase();

/** Returns the credentials from the first matching line. */
function inFile(file: string, servers: ReadonlySet<string>, wanted: string): Credentials | null {
  const bytes = readOwn(file);
  if (bytes === null) return null;
  const isForCluster = (server: string, number: number): boolean => {
    try {
      return server === '*' || servers.has(normalAddress(server));
    } catch {
      // The message omits the text, which is a secret if the address is missing.
      throw lineError(
        file,
        number,
        'the line must start with a server address such as localhost:8000, or with *',
      );
    }
  };
  try {
    for (const { number, server, login } of credentialsLines(file, decodeLeniently(file, bytes)))
      if (isForCluster(server, number) && (wanted === '' || ('user' in login && login.user === wanted)))
        return login;
  } catch (error) {
    throw misconfigured(messageOf(error));
  }
  return null;
}

/** Reads a file that only its owner may access. Returns null if the file does not exist. */
function readOwn(file: string): Buffer | null {
  try {
    // Windows has no such permission bits, and keeps home directories private.
    if (process.platform !== 'win32' && (statSync(file).mode & OTHERS) !== 0)
      throw misconfigured(`${file} is accessible to other users: run chmod 600 ${file}`);
    return readFileSync(file);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
}
