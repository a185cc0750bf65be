/** What `restore` and `undo` offer when newer keys conflict with those that would come back. */
import { redisKeyOf } from '../../api/collections/commands.ts';
import { databasePrefix } from '../../api/redis/request.ts';
import type { Conflict } from '../../api/transfer/merge.ts';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { shellWord } from '../../base/shell-word.ts';
import { databaseCount } from '../../client/databases.ts';
import type { Client } from '../../client/index.ts';
import { hasCode } from '../../common/errors.ts';

const TRIED_DATABASES_MAX = 16;

/** Applications number their databases from 0, so the search starts at the other end. */
async function emptyDatabase(client: Client, except: number, signal: AbortSignal): Promise<number | null> {
  const count = await databaseCount(client, { signal });
  for (let database = count - 1; database >= Math.max(0, count - TRIED_DATABASES_MAX); database--) {
    try {
      await using keys = client.keys({ prefix: databasePrefix(database), limit: 1, signal });
      const { done } = await keys[Symbol.asyncIterator]().next();
      if (done === true && !keys.isPartial && database !== except) return database;
    } catch (error) {
      if (!hasCode(error, 'PERMISSION_DENIED')) throw error;
    }
  }
  return null;
}

interface Wording {
  /** The options that keep or replace the newer values. A command that always keeps them has none. */
  readonly choices?: string;
  /** Returns the step that brings the keys of a database back into another. */
  readonly intoOther: (database: number, other: string) => string;
}

export const adviceOf =
  (client: Client, signal: AbortSignal, { choices = '', intoOther }: Wording) =>
  async ({ key, queue }: Conflict): Promise<string> => {
    const { database } = redisKeyOf(key) ?? {};
    if (database === undefined) return choices;
    const other = await emptyDatabase(client, database, signal);
    // The other keys belong where the application looks for them.
    const name = queue === null ? '' : (redisKeyOf(decodeUtf8(queue))?.name ?? '');
    const target = `${other ?? '<number>'}${name === '' ? '' : ` --prefix ${shellWord(name)}`}`;
    const apart = `to bring the earlier keys back into an empty database, ${intoOther(database, target)}`;
    return queue === null
      ? `${choices}; ${apart}`
      : `${apart}, and requeue the jobs from there (docs/recovery.md#applications-have-written-since); bring the other keys back in place, each with its own --prefix; if it is no queue, add --allow-mixing`;
  };
