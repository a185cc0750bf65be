/** The key specifications of COMMAND INFO: where the keys of a command are, and what it does with them. */
import { map, set, status, type Reply } from '../../../../api/redis/reply.ts';
import { option } from '../../../../state/redis/arguments.ts';
import { among, type Description } from './descriptions.ts';

const READS = 'RO access';
const OVERWRITES = 'OW update';
const TAKES = 'RW access delete';
const CHANGES = 'RW access update';

/** The flags of the first key and, if they differ, of the others. Commands that are not listed read, update or store a result. */
const USES: readonly (readonly [isListed: (name: string) => boolean, first: string, others?: string])[] = [
  [
    among(
      'exists hexists hlen hstrlen llen memory object scard sismember strlen touch type watch xlen zcard',
    ),
    'RO',
  ],
  [
    among('append hsetnx linsert lpush lpushx rpush rpushx sadd pfadd xgroup|create xgroup|createconsumer'),
    'RW insert',
  ],
  [
    among(
      'decr decrby getex getset incr incrby incrbyfloat setbit hincrby hincrbyfloat zincrby move eval evalsha',
    ),
    CHANGES,
  ],
  [among('bitfield set'), `${CHANGES} variable_flags`],
  [
    among('getdel lpop rpop lmpop blpop brpop blmpop spop zpopmax zpopmin zmpop bzpopmax bzpopmin bzmpop'),
    TAKES,
  ],
  [among('hdel lrem ltrim srem zrem zremrangebylex zremrangebyrank zremrangebyscore'), 'RW delete'],
  [among('xautoclaim xdel xtrim xgroup|delconsumer xgroup|destroy'), 'RW delete'],
  [among('del unlink'), 'RM delete'],
  [among('mset psetex setex restore'), OVERWRITES],
  [among('msetnx setnx'), 'OW insert'],
  [among('xreadgroup'), READS],
  [among('lmove blmove rpoplpush brpoplpush smove'), TAKES, 'RW insert'],
  [among('rename'), TAKES, OVERWRITES],
  [among('renamenx'), TAKES, 'OW insert'],
  [among('copy sort georadius georadiusbymember'), READS, OVERWRITES],
  [among('pfcount'), 'RW access'],
  [among('pfmerge'), 'RW access insert', READS],
  [among('sinterstore'), 'RW update', READS],
];

function usesOf({ name, keys, flags }: Description): readonly [first: string, others: string] {
  const [, first, others] = USES.find(([isListed]) => isListed(name)) ?? [];
  if (first !== undefined) return [first, others ?? first];
  if (keys.destination === 0) return [OVERWRITES, READS];
  return flags.includes('write') ? ['RW update', 'RW update'] : [READS, READS];
}

const flagSet = (flags: string): Reply => set(flags.split(' ').map(status));

/** The flags of the key at this position among the keys of a command. */
export function keyFlags(command: Description, args: readonly string[], position: number): Reply {
  const has = (name: string, from: number): boolean => args.slice(from).some((arg) => option(arg) === name);
  if (command.name === 'set') return flagSet(has('get', 3) ? CHANGES : OVERWRITES);
  if (command.name === 'bitfield') return flagSet(has('set', 2) || has('incrby', 2) ? CHANGES : READS);
  return flagSet(usesOf(command)[position === 0 ? 0 : 1]);
}

const step = (type: string, fields: Readonly<Record<string, Reply>> = {}): Reply =>
  map(['type', type, 'spec', map(Object.entries(fields).flat())]);
const at = (index: number): Reply => step('index', { index });
const after = (keyword: string, startfrom: number): Reply => step('keyword', { keyword, startfrom });
const range = (lastkey: number, keystep = 1, limit = 0): Reply => step('range', { lastkey, keystep, limit });
const UNKNOWN = step('unknown');
const COUNTED = step('keynum', { keynumidx: 0, firstkey: 1, keystep: 1 });

const spec = (flags: string, begin: Reply, find: Reply): Reply =>
  map(['flags', flagSet(flags), 'begin_search', begin, 'find_keys', find]);

export function keySpecs(command: Description): Reply[] {
  const { first, last, step } = command.keys;
  const [ofFirst, ofOthers] = usesOf(command);
  const from = (index: number, flags: string): Reply =>
    spec(flags, at(index), range(last < 0 ? last : last - index, step));
  const movable = movableSpecs(command, ofOthers);
  if (first === 0) return movable;
  if (first === last || ofFirst === ofOthers) return [from(first, ofFirst), ...movable];
  return [spec(ofFirst, at(first), range(0)), from(first + 1, ofOthers), ...movable];
}

/** The keys whose position depends on the other arguments. */
function movableSpecs({ name, arity, keys }: Description, flags: string): Reply[] {
  if (keys.countAt !== undefined) return [spec(flags, at(keys.countAt), COUNTED)];
  if (name === 'sort_ro') return [spec(READS, UNKNOWN, UNKNOWN)];
  if (name === 'sort') return [READS, flags].map((each) => spec(each, UNKNOWN, UNKNOWN));
  if (name.startsWith('xread'))
    return [spec(flags, after('STREAMS', name === 'xread' ? 1 : 4), range(-1, 1, 2))];
  if (name !== 'georadius' && name !== 'georadiusbymember') return [];
  return ['STORE', 'STOREDIST'].map((keyword) => spec(flags, after(keyword, -arity), range(0)));
}
