/** SAVE and BGSAVE. Only a server that has taken the place of a Redis has files to write. */
import { OK, status } from '../../../../api/redis/reply.ts';
import type { Handlers, RedisClient, Result, ResultOrTask } from '../redis-client.ts';
import type { Snapshots } from '../snapshots.ts';
import { error, SYNTAX_ERROR } from '../wire/resp-replies.ts';
import { asAdministrator } from './server.ts';

function withSnapshots(
  client: RedisClient,
  name: string,
  run: (snapshots: Snapshots, done: (result: Result) => void) => void,
): ResultOrTask {
  const { snapshots } = client.setup.cluster;
  return asAdministrator(client, name, (done) => {
    if (snapshots === undefined)
      done(
        error(
          'ERR this server has no snapshot file: every write is already on disk; for a backup, use kvraft backup',
        ),
      );
    else if (snapshots.isSaving) done(error('ERR Background save already in progress'));
    else run(snapshots, done);
  });
}

const save = (client: RedisClient): ResultOrTask =>
  withSnapshots(client, 'save', (snapshots, done) =>
    snapshots.save((failure) =>
      client.principal.guard.run(done, failure === '' ? OK : error(`ERR ${failure}`)),
    ),
  );

function backgroundSave(
  client: RedisClient,
  [, option = 'schedule', ...more]: readonly string[],
): ResultOrTask {
  if (option.toLowerCase() !== 'schedule' || more.length > 0) return SYNTAX_ERROR;
  return withSnapshots(client, 'bgsave', (snapshots, done) => {
    snapshots.save(() => undefined);
    done(status('Background saving started'));
  });
}

export const saveHandlers = {
  save,
  bgsave: backgroundSave,
} satisfies Handlers;
