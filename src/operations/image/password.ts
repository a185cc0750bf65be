/** Protects the image's single server with the password from its environment. */
import { messageOf, misconfigured } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import type { Logger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { Environment } from '../../server/config/fields.ts';
import type { RunningServer, ServerSetup } from '../../server/runtime/server.ts';
import { retry } from '../../base/retry.ts';
import { applyUsers, declaredAccess } from '../serve/declared-users.ts';
import { connectAsOwner } from '../serve/owner-client.ts';
import { imageLogin, type Login } from '../config/layout.ts';

const TIMEOUT_MS = 30_000;
const RETRY_MS = 5_000;

const OPEN_TO_ALL =
  'NO PASSWORD IS SET: any client that can reach this container or its published ports can read, change and delete all data. ' +
  'Set KVRAFT_PASSWORD or KVRAFT_PASSWORD_FILE';

const UNUSED_PASSWORD =
  'AUTHENTICATION IS OFF: KVRAFT_PASSWORD and KVRAFT_PASSWORD_FILE protect only a server without a configuration. ' +
  'To create users, see docs/security.md#users';

type Start = (setup: Pick<ServerSetup, 'whyClosed'>) => Promise<RunningServer>;

/**
 * Reads the password, and returns the function that starts the server. That server refuses clients until it requires the
 * password, or logs a warning if there is none. Throws `INVALID_CONFIG`.
 */
export function preparePassword(
  environment: Environment,
): (logger: Logger, start: Start) => Promise<RunningServer> {
  const { KVRAFT_USER: named, KVRAFT_PASSWORD: text, KVRAFT_PASSWORD_FILE: file } = environment;
  if (text !== undefined && file !== undefined)
    throw misconfigured('KVRAFT_PASSWORD conflicts with KVRAFT_PASSWORD_FILE: set only one of them');
  const login = imageLogin(environment);
  if (login === null && named !== undefined)
    throw misconfigured('KVRAFT_USER is set without a password: set KVRAFT_PASSWORD or KVRAFT_PASSWORD_FILE');
  return (logger, start) => startWith(login, logger, start);
}

async function startWith(login: Login | null, logger: Logger, start: Start): Promise<RunningServer> {
  let isPending = login !== null;
  const server = await start({
    whyClosed: (isOn) =>
      isPending && !isOn ? 'the server is setting its password: if this lasts, see its log' : '',
  });
  void secure(server, login, logger).then((isOn) => {
    isPending = false;
    if (!isOn) logger.warn({}, OPEN_TO_ALL);
  });
  return server;
}

/** For a server with a configuration, whose container has a password that the user may expect to protect it. */
export async function warnOfUnusedPassword(server: RunningServer, logger: Logger): Promise<void> {
  if (!(await secure(server, null, logger))) logger.warn({}, UNUSED_PASSWORD);
}

/** Repeats `requireLogin` until it succeeds. */
function secure(server: RunningServer, login: Login | null, logger: Logger): Promise<boolean> {
  const failures = FailureLog.of(logger, nodeClock);
  return retry(() => requireLogin(server, login), {
    delayMs: RETRY_MS,
    ref: false,
    faultOf: messageOf,
    onFault(fault) {
      if (fault === null) failures.succeeded('users');
      else if (login !== null) failures.failed('users', `cannot set the password: ${fault}`);
    },
  });
}

/** Makes the user, if any, an administrator with this password. Returns whether authentication is enabled. */
async function requireLogin(server: RunningServer, login: Login | null): Promise<boolean> {
  const client = await connectAsOwner(server, TIMEOUT_MS);
  try {
    const current = await client.access.list();
    if (login === null) return current.isOn;
    const declared = declaredAccess.read(
      { roles: [], users: [{ name: login.user, roles: ['admin'] }] },
      'KVRAFT_USER',
    );
    const failures = await applyUsers(server, client.access, current, declared, [login.password]);
    if (failures.length > 0) throw misconfigured(failures.join('; '));
    if (!current.isOn) await client.access.enable();
    return true;
  } finally {
    await client.close();
  }
}
