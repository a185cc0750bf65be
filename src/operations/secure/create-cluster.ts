/** `kvraft init --secure`. */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { counted } from '../../base/counted.ts';
import { invalid } from '../../common/errors.ts';
import { makeToken } from '../../common/token.ts';
import { parseConfig } from '../../server/config/config.ts';
import type { PlainServer } from '../../server/config/plain-config.ts';
import { configFileText, NEW_CLUSTER_SETTINGS, newSecret, type Files } from '../config/new-config.ts';
import { KEYS_VERSION_FILE } from '../../server/security/key-store.ts';
import { Authority, keyText } from './authority.ts';
import {
  authorityDirectory,
  clientDirectory,
  SECURE_SETTINGS,
  serverDirectory,
  serverFiles,
  withAllPorts,
  writeNew,
  type IssueOptions,
} from './cluster-directory.ts';
import { FIRST_USERS, firstClientFiles, usersText } from './first-users.ts';
import { firstSteps } from './instructions.ts';
import { stopsBefore, type Change } from '../change.ts';

/** Writes the directory, and reports the instructions for the user. Writes nothing if an argument is invalid. */
export async function createCluster(
  entries: readonly PlainServer[],
  { dir: root, altName: altNames = [], days }: IssueOptions,
  change: Change,
): Promise<void> {
  const complete = entries.map(withAllPorts);
  const text = configFileText(complete, { ...NEW_CLUSTER_SETTINGS, ...SECURE_SETTINGS });
  const { servers } = parseConfig(text, 'config.json');
  checkUnused(root);
  if (stopsBefore(change, `create ${root} for ${counted(servers.length, 'server')}`)) return;
  const authority = await Authority.create();
  const users = FIRST_USERS.map((user) => {
    const { text: secret, id: token, hash } = makeToken();
    return { ...user, secret, token, hash };
  });
  const shared = { 'config.json': text, 'cluster-secret': newSecret(), 'users.json': usersText(users) };
  const version = Date.now();
  const directories = new Map<string, Files>([
    [authorityDirectory(root), { 'ca.pem': authority.certificateText, 'ca.key': keyText(authority.key) }],
  ]);
  for (const server of servers) {
    const files = await serverFiles(authority, server, servers, shared, { altNames, days });
    directories.set(serverDirectory(root, server.id), { ...files, [KEYS_VERSION_FILE]: `${version}\n` });
  }
  for (const { name, secret } of users)
    directories.set(
      clientDirectory(root, name),
      firstClientFiles(name, secret, servers, authority.certificateText, version),
    );
  for (const [directory, files] of directories) writeNew(directory, files);
  change.reporter.info(firstSteps(root, servers));
}

function checkUnused(root: string): void {
  if (!existsSync(root) || (statSync(root).isDirectory() && readdirSync(root).length === 0)) return;
  const advice = existsSync(authorityDirectory(root))
    ? 'to renew certificates, use kvraft cert; if all servers are lost, add --restore; for another cluster, use --dir'
    : 'name a new or empty directory with --dir';
  throw invalid(`${root} already exists: ${advice}`);
}
