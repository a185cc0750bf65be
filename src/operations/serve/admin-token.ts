import { resolve } from 'node:path';
import { messageOf } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import type { Logger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import type { RunningServer } from '../../server/runtime/setup.ts';
import { ruleRoleOf } from '../../api/access-change.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { connectAsOwner } from './owner-client.ts';

const USER = 'recovery';
const TTL_MS = 3_600_000;
/** How long to wait for the cluster to become available. */
const PATIENCE_MS = 24 * TTL_MS;

/**
 * Recovers access after all administrator credentials are lost. Connects as the owner of this server, creates
 * a user with the admin role, and writes a token for that user to a file.
 */
export async function writeAdminToken(server: RunningServer, file: string, logger: Logger): Promise<void> {
  try {
    const client = await connectAsOwner(server, PATIENCE_MS);
    // A Redis client can have created a user of this name, with a password of its own.
    if (server.access.users.get(USER)?.roles.includes(ruleRoleOf(USER)) === true)
      await client.access.removeUser(USER);
    await client.access.setUser(USER, { roles: ['admin'], liftRestrictions: true });
    const { token } = await client.access.createToken(USER, { ttl: TTL_MS });
    replaceFile(file, `${token}\n`, PRIVATE_FILE);
    await client.close();
    const message = `wrote an admin token for user ${USER} to this file; it is valid for one hour`;
    logger.warn({ file: resolve(file) }, message);
  } catch (error) {
    const message = `cannot create an admin token: ${messageOf(error)}`;
    FailureLog.of(logger, nodeClock).failed('admin-token', message, { file });
  }
}
