/** Creates the users of `initialUsersFile` in a new cluster. The server refuses all clients until that has enabled authentication. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { decodeText } from '../../common/input/text.ts';
import type { Logger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { RunningServer } from '../../server/runtime/server.ts';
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
  for (;;) {
    try {
      if (await attempt(server, declared, logger)) return failures.succeeded('users');
      await sleep(CHECK_EVERY_MS, undefined, { ref: false });
    } catch (error) {
      // The server itself reports that it has no leader.
      if (server.status().role === 'leader')
        failures.failed('users', `cannot create the initial users: ${messageOf(error)}`);
      await sleep(RETRY_MS, undefined, { ref: false });
    }
  }
}

/** Returns true if authentication is enabled. A later leader completes what an earlier one has left unfinished. */
async function attempt(server: RunningServer, declared: DeclaredAccess, logger: Logger): Promise<boolean> {
  const client = await connectAsOwner(server, TIMEOUT_MS);
  try {
    const current = await client.access.list();
    if (current.isOn || server.status().role !== 'leader') return current.isOn;
    const failures = await applyUsers(server, client.access, current, declared);
    // Nothing would create a missing user once authentication is enabled.
    if (failures.length > 0) throw new KvraftError('INVALID_CONFIG', failures.join('; '));
    await client.access.enable();
    logger.info(
      { users: declared.users.map(({ name }) => name) },
      'created the initial users and enabled authentication',
    );
    return true;
  } finally {
    await client.close();
  }
}
