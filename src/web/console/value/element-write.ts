/** Changes one element of a collection if it is as the user saw it. Except in a list, other clients can change the rest meanwhile. */
import {
  call,
  ReplyError,
  type Commands,
  type RedisKey,
  type RedisReply,
} from '../../../api/collections/commands.ts';
import { hasCode, KvraftError } from '../../../common/errors.ts';
import { readEntry } from '../api/keys.ts';
import { sendRedis } from '../api/redis.ts';

export interface Condition {
  readonly command: readonly string[];
  /** The reply as text, or its first item if it is an array. Null stands for nil. */
  readonly reply: string | null;
  /** The reason that the user gets for another reply. */
  readonly otherwise: string;
}

export interface ElementWrite {
  readonly conditions: readonly Condition[];
  /** True if the whole key must be unchanged: after any change, an index can refer to another element with the same value. */
  readonly isByIndex?: true;
  readonly commands: Commands;
}

/**
 * Takes commands, each after its number of arguments and its expected reply: `=` and the text, `nil`, or `any` for a write. Returns
 * the number of the first one with another reply, or 0.
 */
const RUN_IF = `local at, number = 1, 0
while at <= #ARGV do
  local count, expected = tonumber(ARGV[at]), ARGV[at + 1]
  local reply = redis.pcall(unpack(ARGV, at + 2, at + 1 + count))
  if type(reply) == 'table' then
    if reply.err then return reply end
    reply = reply[1]
  end
  at, number = at + 2 + count, number + 1
  if expected ~= 'any' and expected ~= (reply and '=' .. reply or 'nil') then return number end
end
return 0`;

const ATTEMPTS_MAX = 20;

const unmet = ({ otherwise }: Condition): KvraftError => new KvraftError('VERSION_MISMATCH', otherwise);

/** `storeKey` is the percent-encoded name of `key` in the store, and `version` is its version before the element was read. */
export async function writeElement(
  storeKey: string,
  key: RedisKey,
  write: ElementWrite,
  version: number,
): Promise<void> {
  const { conditions, commands } = write;
  const { database, name } = key;
  if (write.isByIndex)
    return void (await call(sendRedis({ ifVersion: version }), database, ...commands).catch(
      (error: unknown) => {
        if (!hasCode(error, 'VERSION_MISMATCH')) throw error;
        throw new KvraftError(
          'VERSION_MISMATCH',
          'the list has changed, so nothing was written: cancel and try again',
        );
      },
    ));
  if (conditions.length === 0) return void (await call(sendRedis({}), database, ...commands));
  const steps = [
    ...conditions.map(({ command, reply }) => [command, reply === null ? 'nil' : `=${reply}`] as const),
    ...commands.map((command) => [command, 'any'] as const),
  ].flatMap(([command, expected]) => [String(command.length), expected].concat(command));
  try {
    const [number] = await call(sendRedis({}), database, ['EVAL', RUN_IF, '1', name, ...steps]);
    if (number !== 0) throw unmet(conditions[Number(number) - 1] as Condition);
  } catch (error) {
    // The cluster has refused the request before it ran. An error reply could come after the first write.
    const isRefused =
      !(error instanceof ReplyError) && (hasCode(error, 'PERMISSION_DENIED') || hasCode(error, 'TOO_LARGE'));
    if (!isRefused) throw error;
    await writeByVersion(storeKey, key, write);
  }
}

/** For a user who cannot run scripts, and for elements too large to send twice. It fails on a key that changes without a pause. */
async function writeByVersion(
  storeKey: string,
  { database }: RedisKey,
  { conditions, commands }: ElementWrite,
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const entry = await readEntry(storeKey, 0, new AbortController().signal);
    const asked = conditions.map(({ command }) => command);
    const replies = await call(sendRedis({ isHarmless: true }), database, ...asked);
    const failed = conditions.find(({ reply }, at) => textOf(replies[at] ?? null) !== reply);
    if (failed !== undefined) throw unmet(failed);
    try {
      if (entry === null) throw new KvraftError('VERSION_MISMATCH', 'the key has changed');
      return void (await call(sendRedis({ ifVersion: entry.version }), database, ...commands));
    } catch (error) {
      if (attempt === ATTEMPTS_MAX || !hasCode(error, 'VERSION_MISMATCH')) throw error;
    }
  }
}

function textOf(reply: RedisReply): string | null {
  if (Array.isArray(reply)) return textOf((reply as readonly RedisReply[])[0] ?? null);
  return typeof reply === 'string' || typeof reply === 'number' ? String(reply) : null;
}
