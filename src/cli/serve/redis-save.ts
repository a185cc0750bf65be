/** SAVE and BGSAVE run a write-back in another process, as Redis does, so that clients are served meanwhile. */
import { execFile } from 'node:child_process';
import type { Logger } from '../../base/logger.ts';
import type { WriteSnapshot } from '../../server/protocols/redis/snapshots.ts';
import { lastMessageIn } from '../program/child-errors.ts';
import type { Translation } from '../../operations/redis-server/translate.ts';

export function saveApart({ directory, rdb }: Translation, logger: Logger): WriteSnapshot {
  const args = [process.argv[1] ?? '', 'redis-server', '--write-back', '--dir', directory];
  if (rdb.rdbVersion !== undefined) args.push('--rdb-version', rdb.rdbVersion);
  if (rdb.rdbListpacks !== undefined) args.push('--rdb-listpacks', rdb.rdbListpacks);
  return (done) =>
    void execFile(process.execPath, args, (error, stdout, stderr) => {
      const cause = error?.signal == null ? lastMessageIn(stderr) : `it ended with ${error.signal}`;
      const failure = error === null ? '' : `the snapshot was not saved: ${cause ?? error.message}`;
      if (failure === '') logger.info({}, stdout.trim());
      else logger.error({}, failure);
      done(failure);
    });
}
