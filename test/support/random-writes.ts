/** Random writes of every Redis type on a few keys, so that they depend on each other. Many of them fail, which does no harm. */
import type { Prng } from '#dist/base/prng.js';
import { pick, repeat } from '../fuzz/choices.ts';

/** The longest TTL that is meant to end during a test. */
export const SHORT_TTL_MS = 40;

/** In a template, `$s`, `$l`, `$t`, `$z`, `$h`, `$x`, `$p` and `$g` are keys of one type, and `$k` is any of them. */
const TEMPLATES = `
  SET $s $v | SET $s $v PX $ttl | SET $s $n NX | SET $s $v XX KEEPTTL | SET $s $v GET | SETEX $s 3600 $v | PSETEX $s $ttl $v
  APPEND $s $v | INCR $s | INCRBYFLOAT $s 0.1 | SETRANGE $s $n $v | SETBIT $s $n 1 | GETDEL $s | GETEX $s PX $ttl | GETEX $s PERSIST
  MSET $s $v $s $n | MSETNX $s $v $s $v | GETSET $s $v | BITOP XOR $s $s $s | BITFIELD $s INCRBY u8 $n 7
  RPUSH $l $v $v $v | LPUSH $l $v $n | LPOP $l | RPOP $l 2 | LSET $l 0 $v | LREM $l 1 $v | LTRIM $l 1 20 | LINSERT $l AFTER $v $v
  LMOVE $l $l LEFT RIGHT | RPOPLPUSH $l $l | LMPOP 2 $l $l LEFT COUNT 2 | SORT $t ALPHA STORE $l
  SADD $t $v $n $n | SREM $t $n | SPOP $t | SPOP $t 2 | SMOVE $t $t $n | SUNIONSTORE $t $t $t | SDIFFSTORE $t $t $t
  ZADD $z $n $v 0.5 $v | ZADD $z GT $n $v | ZINCRBY $z 0.1 $v | ZPOPMIN $z | ZREM $z $v | ZREMRANGEBYRANK $z 5 6
  ZUNIONSTORE $z 2 $z $z WEIGHTS 1 0.5 | ZDIFFSTORE $z 2 $z $z | ZMPOP 1 $z MAX | GEOADD $g 13.$n 52.$n $v
  HSET $h $v $v $n $n | HDEL $h $v | HINCRBY $h $n 3 | HINCRBYFLOAT $h $n 0.25 | HSETNX $h $v $v | HGETDEL $h FIELDS 1 $n
  HSETEX $h PX $ttl FIELDS 2 $v $v $n $n | HPEXPIRE $h $ttl FIELDS 2 $n $v | HPEXPIRE $h $ttl LT FIELDS 2 $n $v
  HGETEX $h PX $ttl FIELDS 1 $v | HPERSIST $h FIELDS 1 $v | HSETEX $h KEEPTTL FIELDS 1 $n $n
  HSETEX $h FIELDS 1 $v $v | MSETEX 1 $s $v PX $ttl | DELEX $s IFNE $v | DELIFEQ $s $v | PFADD $p $v $n | PFMERGE $p $p
  XADD $x * f $v | XADD $x * f $v g $n | XADD $x MAXLEN ~ 8 * f $v | XADD $x $id f $v | XDEL $x $id | XTRIM $x MAXLEN 6
  XTRIM $x MINID $id | XGROUP CREATE $x $c 0 MKSTREAM | XGROUP CREATE $x $c $ MKSTREAM | XGROUP SETID $x $c $id
  XGROUP CREATECONSUMER $x $c $c | XGROUP DELCONSUMER $x $c $c | XREADGROUP GROUP $c $c COUNT 2 STREAMS $x >
  XREADGROUP GROUP $c $c STREAMS $x > | XREADGROUP GROUP $c $c COUNT 1 NOACK STREAMS $x > | XREADGROUP GROUP $c $c STREAMS $x 0
  XACK $x $c $id | XCLAIM $x $c $c 0 $id | XAUTOCLAIM $x $c $c 0 0 COUNT 2
  PEXPIRE $k $ttl | PEXPIRE $k $ttl | EXPIRE $k 7200 GT | PERSIST $k | DEL $k | UNLINK $k | RENAME $k $k | RENAMENX $k $k
  COPY $k $k REPLACE | COPY $k $k DB $db | MOVE $k $db | SELECT $db | PUBLISH channel $v
`
  .split(/[|\n]/)
  .map((template) => template.trim())
  .filter((template) => template !== '');

const SCRIPT = `
  redis.call('RPUSH', KEYS[1], redis.call('TIME')[2], math.random(100))
  redis.call('PEXPIRE', KEYS[1], ARGV[1])
  return redis.call('SPOP', KEYS[2])`;

export function randomWrites(prng: Prng, count: number): string[][] {
  const valueOf = (name: string): string => {
    if (name === 'v')
      return pick(prng, ['', 'a', 'b', 'c', '\r\n', '\0\xff', '*1\r\n$4\r\nEXEC\r\n', 'long'.repeat(400)]);
    if (name === 'n') return String(prng.below(30));
    if (name === 'ttl') return String(prng.chance(0.3) ? 1 + prng.below(SHORT_TTL_MS) : 3_600_000);
    if (name === 'id') return `${1 + prng.below(20)}-0`;
    if (name === 'db') return pick(prng, ['0', '0', '3', '15']);
    if (name === 'c') return `name${prng.below(2)}`;
    return (name === 'k' ? pick(prng, 'sltzhx'.split('')) : name) + String(prng.below(4));
  };
  const fill = (template: string): string[] =>
    template.split(' ').map((word) => word.replace(/\$([a-z]+)/, (_, name: string) => valueOf(name)));
  const single = (): string[] => fill(pick(prng, TEMPLATES));
  return repeat(count, () => {
    if (prng.chance(0.002)) return [fill(pick(prng, ['SWAPDB $db $db', 'SWAPDB 0 3', 'FLUSHDB']))];
    if (prng.chance(0.03)) return [['EVAL', SCRIPT, ...fill('2 $l $t $ttl')]];
    return prng.chance(0.05) ? [['MULTI'], ...repeat(4, single), ['EXEC']] : [single()];
  }).flat();
}
