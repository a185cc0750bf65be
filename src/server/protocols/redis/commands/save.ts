/** SAVE, BGSAVE, BGREWRITEAOF and SHUTDOWN. Only a server that has taken the place of a Redis has files to write, and lets its clients stop it. */
import { OK, status } from '../../../../api/redis/reply.ts';
import { encodeUtf8 } from '../../../../base/byte-strings.ts';
import { option } from '../../../../state/redis/arguments.ts';
import type { Handlers, RedisClient, Result, ResultOrTask } from '../redis-client.ts';
import type { Snapshots } from '../snapshots.ts';
import { error, SYNTAX_ERROR } from '../wire/resp-replies.ts';
import { asAdministrator } from './as-administrator.ts';

const NO_FILE = error(
  'ERR this server has no snapshot file: every write is already on disk; for a backup, use redis-cli --rdb, or kvraft backup',
);
const NO_SHUTDOWN = error(
  'ERR only kvraft redis-server accepts SHUTDOWN: send SIGTERM to this server instead',
);
const BUSY = error('ERR Background save already in progress');

/** If `run` resolves with undefined, the client gets no reply. */
function withSnapshots(
  client: RedisClient,
  name: string,
  run: (snapshots: Snapshots) => Result | Promise<Result | undefined>,
): ResultOrTask {
  const { snapshots } = client.setup.cluster;
  const { guard } = client.principal;
  return asAdministrator(client, name, (done) => {
    const result = snapshots === undefined ? (name === 'shutdown' ? NO_SHUTDOWN : NO_FILE) : run(snapshots);
    if (!(result instanceof Promise)) return done(result);
    result.then(
      (reply) => reply !== undefined && guard.run(done, reply),
      (failure: unknown) => guard.fail(failure),
    );
  });
}

const save = (client: RedisClient): ResultOrTask =>
  withSnapshots(client, 'save', (snapshots) =>
    snapshots.isBusy
      ? BUSY
      : snapshots.save('save').then((failure) => (failure === '' ? OK : error(`ERR ${encodeUtf8(failure)}`))),
  );

function backgroundSave(
  client: RedisClient,
  [, given = 'schedule', ...more]: readonly string[],
): ResultOrTask {
  const word = option(given);
  if ((word !== 'schedule' && word !== 'cancel') || more.length > 0) return SYNTAX_ERROR;
  return withSnapshots(client, 'bgsave', (snapshots) => {
    if (word === 'cancel')
      return snapshots.cancel()
        ? status('Background saving cancelled')
        : error('ERR Background saving is currently not in progress or scheduled');
    if (snapshots.isBusy) return BUSY;
    void snapshots.save('bgsave');
    return status('Background saving started');
  });
}

/** Without such a file, the command asks only for what every checkpoint does to the log. */
const rewriteAppendOnly = (client: RedisClient): ResultOrTask =>
  asAdministrator(client, 'bgrewriteaof', (done) =>
    done(
      client.setup.cluster.snapshots?.rewrite() === false
        ? error('ERR Background append only file rewriting already in progress')
        : status('Background append only file rewriting started'),
    ),
  );

/** NOW and SAFE have no effect, because there are no replicas to wait for. For the same reason, there is never a wait to ABORT. */
function shutDown(client: RedisClient, args: readonly string[]): ResultOrTask {
  const words = new Set(args.slice(1).map(option));
  const isKnown = [...words].every((word) => /^(nosave|save|now|force|safe|abort|failover)$/.test(word));
  if (!isKnown || (words.has('abort') && words.size > 1) || (words.has('save') && words.has('nosave')))
    return SYNTAX_ERROR;
  const mode = words.has('save') ? 'save' : words.has('nosave') ? 'nosave' : 'default';
  return withSnapshots(client, 'shutdown', (snapshots) => {
    if (words.has('abort')) return error('ERR No shutdown in progress.');
    if (words.has('failover')) return error('ERR SHUTDOWN FAILOVER is only supported in cluster mode.');
    // Scripts take the end of the connection for the end of the process.
    return snapshots
      .shutDown(client.id, mode, words.has('force'))
      .then((stops) => (stops ? undefined : error('ERR Errors trying to SHUTDOWN. Check logs.')));
  });
}

export const saveHandlers = {
  save,
  bgsave: backgroundSave,
  bgrewriteaof: rewriteAppendOnly,
  shutdown: shutDown,
} satisfies Handlers;
