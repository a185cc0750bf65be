import { readFileSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { KvraftError } from '../../base/errors.ts';
import { addressText, parseAddress } from '../../client/address.ts';
import type { Credentials } from '../../client/index.ts';
import type { Environment } from '../../server/config-fields.ts';
import { askSecret } from '../secret-input.ts';
import type { ClusterLocation } from './servers.ts';

/** The group and other permission bits. Any user who can read the credentials file can impersonate its owner. */
const OTHERS = 0o077;

/** Caches the password prompt, so that a command that connects several times prompts only once. */
let asked: Promise<string> | null = null;

const unusable = (message: string): KvraftError => new KvraftError('INVALID_CONFIG', message);

/**
 * Finds the credentials in KVRAFT_TOKEN, then KVRAFT_USER and KVRAFT_PASSWORD, then the credentials file.
 * Returns null if there are none. If a user is set without a password, prompts for it on a terminal.
 */
export async function findCredentials(
  servers: ClusterLocation['servers'],
  environment: Environment,
): Promise<Credentials | null> {
  const { KVRAFT_TOKEN: token = '', KVRAFT_USER: user = '', KVRAFT_PASSWORD: password = '' } = environment;
  if (token !== '') return { token };
  if (user !== '' && password !== '') return { user, password };
  if (password !== '') throw unusable('KVRAFT_PASSWORD is set without a user: also set KVRAFT_USER');
  const file = environment['KVRAFT_CREDENTIALS'] ?? join(homedir(), '.kvraft_credentials');
  const known = inFile(file, new Set(servers.map((server) => addressText(parseAddress(server)))), user);
  if (known !== null || user === '') return known;
  if (process.stdin.isTTY) return { user, password: await (asked ??= askSecret(`Password for ${user}: `)) };
  throw unusable(
    `KVRAFT_USER is ${user}, but there is no password: set KVRAFT_PASSWORD, or use KVRAFT_TOKEN instead`,
  );
}

/**
 * Returns the credentials from the first matching line. A line has a server or `*`, followed by a token or by
 * a user and a password.
 */
function inFile(file: string, servers: ReadonlySet<string>, wanted: string): Credentials | null {
  const text = readOwn(file);
  for (const [at, line] of (text ?? '').split(/\r?\n/).entries()) {
    if (/^\s*(#|$)/.test(line)) continue;
    const [, server = '', first = '', password = ''] = /^\s*(\S+)\s+(\S+)(?:\s(.+))?$/.exec(line) ?? [];
    if (first === '')
      throw unusable(`${file}, line ${at + 1}: expected "host:port token" or "host:port user password"`);
    if (server !== '*' && !servers.has(addressText(parseAddress(server)))) continue;
    if (password === '' && wanted === '') return { token: first };
    if (password !== '' && (wanted === '' || wanted === first)) return { user: first, password };
  }
  return null;
}

/** Reads a file that only its owner may access. Returns null if the file does not exist. */
function readOwn(file: string): string | null {
  try {
    // Windows has no such permission bits, and keeps home directories private.
    if (process.platform !== 'win32' && (statSync(file).mode & OTHERS) !== 0)
      throw unusable(`${file} is accessible to other users: run chmod 600 ${file}`);
    return readFileSync(file, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
}
