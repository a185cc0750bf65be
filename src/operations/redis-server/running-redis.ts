/** Compares a running Redis with its configuration, which is all that kvraft gets. CONFIG SET can have changed it since its start. */
import { once } from 'node:events';
import { realpathSync } from 'node:fs';
import { connect } from 'node:net';
import { resolve } from 'node:path';
import { ReplyError, type Commands, type RedisReply } from '../../api/collections/commands.ts';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { hasCode, messageOf } from '../../common/errors.ts';
import type { Reporter } from '../../common/reporter.ts';
import { isReplica, parseInfo, replicasOf, type RedisInfo } from '../../migration/redis/redis-info.ts';
import { askOnce } from '../../migration/redis/redis-socket.ts';
import { DEFAULT_USER } from '../../api/access-change.ts';
import { bindName } from '../../server/ports/bind-address.ts';
import type { Step } from '../install/steps.ts';
import { failure } from '../install/system.ts';
import { refused } from '../refused.ts';
import type { ConfiguredUsers } from './configured-users.ts';
import { checkSpace } from './load-space.ts';
import type { Translation } from './translate.ts';

const TIMEOUT_MS = 10_000;
const REWRITE = 'run CONFIG REWRITE in Redis, or correct the file';
/** Any rule makes Redis save at its stop. This one never applies before. */
const DISTANT_RULE = '86400 1000000000';

function hostOf(bind: readonly string[]): string {
  const first = bindName(bind[0] ?? '*');
  return /^(?:\*|0\.0\.0\.0)$/.test(first) ? '127.0.0.1' : /^::\*?$/.test(first) ? '::1' : first;
}

/** Whether a server listens at the configuration's port, or else at its Unix socket. */
export async function acceptsConnections({
  bind,
  port,
  tls,
  socket,
  directory,
}: Translation): Promise<boolean> {
  const open = port || tls.port;
  const connection = open === 0 ? connect(resolve(directory, socket.path)) : connect(open, hostOf(bind));
  try {
    await once(connection, 'connect', { signal: AbortSignal.timeout(TIMEOUT_MS) });
    return true;
  } catch {
    return false;
  } finally {
    connection.destroy();
  }
}

/** Returns null if the configuration has no plain port, or no password as text. */
function askerOf(
  { bind, port }: Translation,
  users: ConfiguredUsers,
): ((commands: Commands) => Promise<RedisReply[]>) | null {
  const password = users.wasDefaultOpen ? '' : users.initial.get(DEFAULT_USER)?.texts[0];
  if (port === 0 || password === undefined) return null;
  const endpoint = { host: hostOf(bind), port, address: `port ${port}`, tls: null, timeoutMs: TIMEOUT_MS };
  return (commands) =>
    askOnce({ ...endpoint, kind: 'Redis', username: '', password: decodeUtf8(password) }, commands);
}

/** Refuses a Redis whose data or password kvraft would not get. Returns the steps that must precede its stop. */
export async function checkRunningRedis(
  translation: Translation,
  users: ConfiguredUsers,
  reporter: Reporter,
): Promise<Step[]> {
  const { directory, files, saveRules } = translation;
  const ask = askerOf(translation, users);
  const expected = {
    dir: realpathSync(directory),
    dbfilename: files.snapshot,
    appendonly: files.isAppendOnly ? 'yes' : 'no',
  };
  const names = [...Object.keys(expected), 'save'];
  const [infoReply, ...replies] =
    (await ask?.([['INFO'], ...names.map((name) => ['CONFIG', 'GET', name])]).catch((error: unknown) => {
      throw refused(
        hasCode(error, 'UNREACHABLE') && !/NOAUTH|WRONGPASS|invalid password/.test(messageOf(error))
          ? `${messageOf(error)}: wait until Redis serves, or stop it`
          : `the running Redis has another password than its configuration: ${REWRITE}`,
      );
    })) ?? [];
  const actual = new Map(
    replies.flatMap((reply) =>
      Array.isArray(reply) && reply.length === 2 ? [reply as [string, string]] : [],
    ),
  );
  for (const [name, value] of Object.entries(expected))
    if (actual.has(name) && decodeUtf8(actual.get(name) ?? '') !== value)
      throw refused(`the running Redis has another ${name} than its configuration: ${REWRITE}`);
  const info = typeof infoReply === 'string' ? parseInfo(infoReply) : null;
  if (info !== null) checkInfo(info);
  checkSpace(translation, info);
  if (actual.size < names.length)
    reporter.warn(
      'cannot ask Redis for its settings: kvraft will not have those that CONFIG SET has changed',
    );
  if (!files.isAppendOnly && translation.savesAtStop['SIGTERM'] === 'nosave')
    throw refused(
      'Redis would lose its latest writes at its stop, because shutdown-on-sigterm is nosave: run CONFIG SET shutdown-on-sigterm default, and remove the directive',
    );
  if (files.isAppendOnly || (actual.has('save') ? actual.get('save') !== '' : saveRules.length > 0))
    return [];
  if (ask === null || !actual.has('save'))
    throw refused(
      'Redis would lose its keys at its stop, because it has no save rule: stop its clients, run SAVE, stop its unit, and repeat this command',
    );
  const enable = async (): Promise<void> => {
    const [reply] = await ask([['CONFIG', 'SET', 'save', DISTANT_RULE]]);
    if (reply instanceof ReplyError) throw failure(`CONFIG SET save has failed: ${reply.message}`);
  };
  return [{ what: 'make Redis save its keys at its stop', run: enable }];
}

function checkInfo(info: RedisInfo): void {
  if (isReplica(info) || replicasOf(info).length > 0)
    throw refused(
      'this Redis takes part in replication, which would end: replace all its servers together (docs/redis-replicas.md), detach its replicas, or import it instead (docs/redis-migration.md)',
    );
  if (info.fields.get('loading') === '1')
    throw refused('Redis is still loading its data: wait until it serves');
  if (['rdb_last_bgsave_status', 'aof_last_write_status'].some((name) => info.fields.get(name) === 'err'))
    throw refused('Redis cannot write its files, so they lack its latest writes: see its log, and run SAVE');
}
