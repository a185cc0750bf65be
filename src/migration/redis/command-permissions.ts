/** The commands that a copy can send to Redis, for checking its permissions beforehand. Each has the fewest valid arguments. */
import { ReplyError, type Commands, type RedisReply } from '../../api/collections/commands.ts';
import { invalid } from '../../common/errors.ts';

const onKey =
  (lines: string) =>
  (key: string): Commands =>
    lines.split(/,\s*/).map((line) => line.split(' ').map((word) => (word === '$' ? key : word)));

export const readProbes: (key: string) => Commands = onKey(
  `SCAN 0 COUNT 1, TYPE $, EXISTS $, PTTL $, GET $, STRLEN $, HGETALL $, HSCAN $ 0, HPEXPIRETIME $ FIELDS 1 f,
  LRANGE $ 0 0, SMEMBERS $, SSCAN $ 0,
  ZRANGE $ 0 0, XRANGE $ - +, XINFO STREAM $, XINFO GROUPS $, XINFO CONSUMERS $ g, XPENDING $ g`,
);

export const writeProbes: (key: string) => Commands = onKey(
  `SET $ v, SETRANGE $ 0 v, DEL $, UNLINK $, RENAME $ $, MOVE $ 0, PERSIST $, PEXPIRE $ 1, PEXPIREAT $ 1, HSET $ f v, HDEL $ f,
  HPEXPIREAT $ 1 FIELDS 1 f, LPUSH $ v, RPUSH $ v, LINSERT $ BEFORE v v, LSET $ 0 v, LREM $ 0 v, LTRIM $ 0 0, SADD $ v, SREM $ v, ZADD $ 0 v, ZREM $ v,
  XADD $ 1 f v, XDEL $ 1, XTRIM $ MAXLEN 0, XSETID $ 1, XACK $ g 1, XCLAIM $ g c 0 1, XGROUP CREATE $ g 0`,
);

/** Throws if Redis has denied any of the commands, whatever their keys. `rules` are the ACL rules that allow them. */
export function requireCommands(commands: Commands, replies: readonly RedisReply[], rules: string): void {
  const denied = commands.filter((_, at) => {
    const reply = replies[at];
    return reply instanceof ReplyError && /^NOPERM .*to run the/.test(reply.message);
  });
  if (denied.length > 0)
    throw invalid(
      `the Redis user is not allowed to run ${[...new Set(denied.map(([name]) => name))].join(', ')}: give it ${rules}`,
    );
}
