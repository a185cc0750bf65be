/**
 * Creates the users of `initialUsersFile` in a new cluster. The server refuses all clients until that has enabled authentication. A
 * cluster that was founded before gets only its administrators, and waits for a restore (docs/adr/0071-founding-happens-once.md).
 */
import { readFileSync } from 'node:fs';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { decodeText } from '../../common/input/text.ts';
import { makeToken } from '../../common/token.ts';
import type { Logger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { RECORD_FILE, type Administrator } from '../../server/members/cluster-record.ts';
import { ADMIN, AWAITING_RESTORE } from '../../state/access/access.ts';
import type { RunningServer } from '../../server/runtime/server.ts';
import { poll, retry } from '../../base/retry.ts';
import { applyUsers, declaredAccess, type DeclaredAccess } from './declared-users.ts';
import { connectAsOwner } from './owner-client.ts';

const TIMEOUT_MS = 30_000;
const CHECK_EVERY_MS = 200;
const RETRY_MS = 5_000;

/** Reads the file, and returns the function to call with the running server. Throws `INVALID_CONFIG`. */
export function prepareUsers(file: string): (server: RunningServer, logger: Logger) => Promise<void> {
  const declared = readInitialUsers(file);
  return (server, logger) => createInitialUsers(server, declared, logger);
}

function readInitialUsers(file: string): DeclaredAccess {
  try {
    return declaredAccess.read(JSON.parse(decodeText(file, readFileSync(file))), 'the file');
  } catch (cause) {
    throw new KvraftError('INVALID_CONFIG', `initialUsersFile: ${file}: ${messageOf(cause)}`, { cause });
  }
}

/** Resolves once authentication is enabled, by this server or another. From then on, the file has no effect. */
async function createInitialUsers(
  server: RunningServer,
  declared: DeclaredAccess,
  logger: Logger,
): Promise<void> {
  const failures = FailureLog.of(logger, nodeClock);
  await retry(() => poll(() => attempt(server, declared, logger), { delayMs: CHECK_EVERY_MS, ref: false }), {
    delayMs: RETRY_MS,
    ref: false,
    faultOf: messageOf,
    onFault(fault) {
      // The server itself reports that it has no leader.
      if (fault !== null && server.status().role === 'leader')
        failures.failed('users', `cannot create the initial users: ${fault}`);
    },
  });
  failures.succeeded('users');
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
  const client = await connectAsOwner(server, TIMEOUT_MS);
  try {
    const current = await client.access.list();
    if (current.isOn) return server.status().awaitsRestore !== true;
    if (server.status().role !== 'leader') return false;
    const wanted = await server.founding();
    if (wanted === 'undecided') return false;
    const access = wanted === 'new' ? declared : awaitingRestore(declared, wanted.administrators);
    const failures = await applyUsers(server, client.access, current, access);
    // Nothing would create a missing user once authentication is enabled.
    if (failures.length > 0) throw new KvraftError('INVALID_CONFIG', failures.join('; '));
    await client.access.enable();
    const users = access.users.map(({ name }) => name);
    if (wanted === 'new') logger.info({ users }, 'created the initial users and enabled authentication');
    else logger.warn({ users }, 'all servers have started without data: waiting for kvraft restore');
    return wanted === 'new';
  } finally {
    await client.close();
  }
}
