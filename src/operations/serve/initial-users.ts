/**
 * Creates the users of `initialUsersFile` in a new cluster. The server refuses all clients until that has enabled authentication. A
 * cluster that was founded before gets only its administrators, and waits for a restore (docs/adr/0071-founding-happens-once.md).
 */
import { readFileSync } from 'node:fs';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { decodeText } from '../../common/input/text.ts';
import { makeToken } from '../../common/token.ts';
import type { Logger } from '../../base/logger.ts';
import { RECORD_FILE, type Administrator } from '../../server/members/cluster-record.ts';
import { ADMIN, AWAITING_RESTORE } from '../../state/access/access.ts';
import type { RunningServer, UserSource } from '../../server/runtime/setup.ts';
import { declaredAccess, requireUsers, type DeclaredAccess } from './declared-users.ts';
import { withOwnerAccess } from './owner-client.ts';

/** Is complete once authentication is enabled, by this server or another. From then on, the file has no effect. Throws `INVALID_CONFIG`. */
export function initialUsers(file: string): UserSource {
  const declared = readInitialUsers(file);
  return {
    purpose: 'create the initial users',
    apply: (server, logger) => attempt(server, declared, logger),
  };
}

function readInitialUsers(file: string): DeclaredAccess {
  try {
    return declaredAccess.read(JSON.parse(decodeText(file, readFileSync(file))), 'the file');
  } catch (cause) {
    throw new KvraftError('INVALID_CONFIG', `initialUsersFile: ${file}: ${messageOf(cause)}`, { cause });
  }
}

/** The file's tokens may have been revoked, so it is used only if no server has recorded the administrators. */
function awaitingRestore(
  declared: DeclaredAccess,
  recorded: readonly Administrator[] | null,
): DeclaredAccess {
  const marker = { name: AWAITING_RESTORE, read: [], write: [] };
  // If all administrators had passwords, nothing can log in before `kvraft token recover`.
  const { id, hash } = makeToken();
  const administrators = recorded?.length === 0 ? [{ name: ADMIN, tokens: [{ id, hash }] }] : recorded;
  const users = administrators?.map(({ name, tokens }) => ({ name, roles: [ADMIN], tokens }));
  const access = users === undefined ? declared : { roles: [], users };
  return declaredAccess.read({ ...access, roles: [marker, ...access.roles] }, RECORD_FILE);
}

/** Returns true if the cluster is open to its users. A later leader completes what an earlier one has left unfinished. */
async function attempt(server: RunningServer, declared: DeclaredAccess, logger: Logger): Promise<boolean> {
  // A cluster that waits for a restore can still give way to another one, and be founded again.
  if (server.status().awaitsRestore === true && server.status().closed === '') return false;
  return withOwnerAccess(server, async (access) => {
    if ((await access.list()).isOn) return server.status().awaitsRestore !== true;
    if (server.status().role !== 'leader') return false;
    const wanted = await server.founding();
    if (wanted === 'undecided') return false;
    const created = wanted === 'new' ? declared : awaitingRestore(declared, wanted.administrators);
    await requireUsers(server, access, created);
    const users = created.users.map(({ name }) => name);
    if (wanted === 'new') logger.info({ users }, 'created the initial users and enabled authentication');
    else logger.warn({ users }, 'all servers have started without data: waiting for kvraft restore');
    return wanted === 'new';
  });
}
