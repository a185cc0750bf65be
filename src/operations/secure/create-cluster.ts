/** `kvraft init --secure`. */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { invalid } from '../../common/errors.ts';
import { makeToken, type NewToken } from '../../common/token.ts';
import { parseConfig } from '../../server/config/config.ts';
import type { PlainServer } from '../../server/config/plain-config.ts';
import { configFileText, newSecret, type Files } from '../config/new-config.ts';
import { KEYS_VERSION_FILE } from '../../server/security/key-store.ts';
import { BACKUP_UNIT } from '../install/installation.ts';
import { INSTALLING_UNIT } from '../install/units.ts';
import { Authority, keyText } from './authority.ts';
import {
  authorityDirectory,
  clientDirectory,
  clientFiles,
  DENIED_COMMANDS,
  serverDirectory,
  serverFiles,
  withAllPorts,
  writeNew,
  type IssueOptions,
} from './cluster-directory.ts';
import { firstSteps } from './instructions.ts';

const SETTINGS = {
  initialUsersFile: 'users.json',
  tls: { cert: 'server.pem', key: 'server.key', ca: 'ca.pem' },
};

/** Each user has the role of the same name. */
const USERS = ['admin', 'app', 'backup'] as const;
const ROLES = [
  { name: 'app', read: [], write: [''], deny: DENIED_COMMANDS },
  { name: 'backup', read: [], write: [], backup: true },
];

/** Writes the directory, and returns the instructions for the user. Writes nothing if an argument is invalid. */
export async function createCluster(
  entries: readonly PlainServer[],
  { dir: root, altName: altNames = [], days }: IssueOptions,
): Promise<string> {
  const complete = entries.map(withAllPorts);
  const text = configFileText(complete, SETTINGS);
  const { servers } = parseConfig(text, 'config.json');
  checkUnused(root);
  const authority = await Authority.create();
  const tokens = new Map(USERS.map((user) => [user, makeToken()]));
  const shared = { 'config.json': text, 'cluster-secret': newSecret(), 'users.json': usersText(tokens) };
  const version = { [KEYS_VERSION_FILE]: `${Date.now()}\n` };
  const directories = new Map<string, Files>([
    [authorityDirectory(root), { 'ca.pem': authority.certificateText, 'ca.key': keyText(authority.key) }],
  ]);
  for (const server of servers) {
    const files = await serverFiles(authority, server, servers, shared, { altNames, days });
    directories.set(serverDirectory(root, server.id), { ...files, ...version });
  }
  for (const [user, { text: token }] of tokens)
    directories.set(clientDirectory(root, user), {
      ...clientFiles(token, servers, authority.certificateText),
      ...(user === 'backup' && { ...version, [`${BACKUP_UNIT}.service`]: INSTALLING_UNIT }),
    });
  for (const [directory, files] of directories) writeNew(directory, files);
  return firstSteps(root, servers);
}

function checkUnused(root: string): void {
  if (!existsSync(root) || (statSync(root).isDirectory() && readdirSync(root).length === 0)) return;
  const advice = existsSync(authorityDirectory(root))
    ? 'to renew certificates, use kvraft cert; if all servers are lost, add --restore; for another cluster, use --dir'
    : 'name a new or empty directory with --dir';
  throw invalid(`${root} already exists: ${advice}`);
}

/** The servers get only the hashes of the tokens. */
function usersText(tokens: ReadonlyMap<string, NewToken>): string {
  const users = Array.from(tokens, ([name, { id, hash }]) => ({
    name,
    roles: [name],
    tokens: [{ id, hash }],
  }));
  return `${JSON.stringify({ roles: ROLES, users }, null, 2)}\n`;
}
