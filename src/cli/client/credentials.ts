import { readFileSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { KvraftError } from '../../base/errors.ts';
import { addressText, parseAddress } from '../../client/address.ts';
import type { Credentials } from '../../client/index.ts';
import type { Environment } from '../../server/config-variables.ts';
import { askSecret } from '../secret-input.ts';
import type { ClusterLocation } from './servers.ts';

/** Whoever else may read the file may do what its owner may. */
const OTHERS = 0o077;

/** Once, however often the command connects. */
let asked: Promise<string> | null = null;

const unusable = (message: string): KvraftError => new KvraftError('INVALID_CONFIG', message);

/**
 * Who the command is to the cluster: KVRAFT_TOKEN, else KVRAFT_USER with KVRAFT_PASSWORD, else what a file in the home folder says of
 * one of the servers. Null: nobody. Where a user is named without a password, it is asked for at a terminal.
 */
export async function findCredentials(
  servers: ClusterLocation['servers'],
  environment: Environment,
): Promise<Credentials | null> {
  const { KVRAFT_TOKEN: token = '', KVRAFT_USER: user = '', KVRAFT_PASSWORD: password = '' } = environment;
  if (token !== '') return { token };
  if (user !== '' && password !== '') return { user, password };
  if (password !== '') throw unusable('KVRAFT_PASSWORD is set, but not whose it is: set KVRAFT_USER, too');
  const file = environment['KVRAFT_CREDENTIALS'] ?? join(homedir(), '.kvraft_credentials');
  const known = inFile(file, new Set(servers.map((server) => addressText(parseAddress(server)))), user);
  if (known !== null || user === '') return known;
  if (process.stdin.isTTY) return { user, password: await (asked ??= askSecret(`Password of ${user}: `)) };
  throw unusable(
    `KVRAFT_USER is ${user}, but there is no password: set KVRAFT_PASSWORD, or KVRAFT_TOKEN instead of both`,
  );
}

/** The first line that fits: a server or `*`, and behind it a token, or a user and the password. */
function inFile(file: string, servers: ReadonlySet<string>, wanted: string): Credentials | null {
  const text = readOwn(file);
  for (const [at, line] of (text ?? '').split(/\r?\n/).entries()) {
    if (/^\s*(#|$)/.test(line)) continue;
    const [, server = '', first = '', password = ''] = /^\s*(\S+)\s+(\S+)(?:\s(.+))?$/.exec(line) ?? [];
    if (first === '')
      throw unusable(`${file}, line ${at + 1}: say host:port token, or host:port user password`);
    if (server !== '*' && !servers.has(addressText(parseAddress(server)))) continue;
    if (password === '' && wanted === '') return { token: first };
    if (password !== '' && (wanted === '' || wanted === first)) return { user: first, password };
  }
  return null;
}

/** Null where there is no such file. */
function readOwn(file: string): string | null {
  try {
    // Windows keeps a home folder from others, and knows no such modes.
    if (process.platform !== 'win32' && (statSync(file).mode & OTHERS) !== 0)
      throw unusable(`${file} can be read by others: chmod 600 ${file}`);
    return readFileSync(file, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
}
