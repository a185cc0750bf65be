/** Commands for hashes: dictionaries from fields to values. */
import { arityError, fail, int64, option, type Args } from '../arguments.ts';
import { read, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { oneKey } from '../key-spec.ts';
import { Dictionary } from '../dictionary.ts';
import { ExpiringHash } from '../expiring-hash.ts';
import { map, OK, type Reply } from '../../../api/redis/reply.ts';
import { flatten, randomEntries, scanDictionary } from './scanning.ts';
import { collected, floatSum, longDouble, sum } from './strings.ts';

export const hashCommands: readonly Command[] = [
  write('hset', -4, 'fast', 'enforced', oneKey('RW update'), hset),
  write('hmset', -4, 'fast', 'enforced', oneKey('RW update'), hmset),
  write('hsetnx', 4, 'fast', 'enforced', oneKey('RW insert'), (db, args) =>
    hashAt(db, args[1]).get(args[2]) === undefined ? hset(db, args) : 0,
  ),
  read('hget', 3, 'fast', oneKey('RO access'), (db, [, key, field]) => hashAt(db, key).get(field) ?? null),
  read('hmget', -3, 'fast', oneKey('RO access'), hmget),
  read('hgetall', 2, 'slow random_order', oneKey('RO access'), (db, [, key]) =>
    map(flatten(db, hashAt(db, key).collect('both'))),
  ),
  read('hkeys', 2, 'slow random_order', oneKey('RO access'), (db, [, key]) =>
    hashAt(db, key)
      .collect('keys')
      .map(([field]) => field),
  ),
  read('hvals', 2, 'slow random_order', oneKey('RO access'), (db, [, key]) =>
    hashAt(db, key)
      .collect('values')
      .map(([, value]) => value),
  ),
  read('hlen', 2, 'fast', oneKey('RO'), (db, [, key]) => hashAt(db, key).size),
  read('hexists', 3, 'fast', oneKey('RO'), (db, [, key, field]) =>
    Number(hashAt(db, key).get(field) !== undefined),
  ),
  read('hstrlen', 3, 'fast', oneKey('RO'), (db, [, key, field]) => hashAt(db, key).get(field)?.length ?? 0),
  write('hdel', -3, 'fast', 'waived', oneKey('RW delete'), hdel),
  write('hincrby', 4, 'fast', 'enforced', oneKey('RW access update'), hincrby),
  write('hincrbyfloat', 4, 'fast', 'enforced', oneKey('RW access update'), hincrbyfloat),
  read('hrandfield', -2, 'slow random', oneKey('RO access'), (db, args) =>
    randomEntries(db, args, 'hash', hashAt),
  ),
  read('hscan', -3, 'slow random', oneKey('RO access'), (db, args) =>
    scanDictionary(db, args, hashAt, (entries) => flatten(db, entries)),
  ),
];

/** The live fields of a hash. */
type Hash = Pick<
  ExpiringHash,
  | 'collection'
  | 'size'
  | 'get'
  | 'set'
  | 'delete'
  | 'deleteAll'
  | 'mapKeys'
  | 'collect'
  | 'collectAt'
  | 'page'
>;

export function hashAt(db: Database, key: string): Hash {
  const collection = db.collection(key, 'hash');
  return collection.fieldTimes === null
    ? new Dictionary(collection)
    : new ExpiringHash(collection, db.context);
}

/** Like `Database.changed`. It also reports the expired fields that the command has replaced, and deletes a hash that has no others. */
export function hashChanged(db: Database, key: string, hash: Hash, event: string): void {
  if (hash instanceof ExpiringHash && hash.replacedCount > 0) {
    db.countExpiredFields(hash.replacedCount);
    db.notify('h', 'hexpired', key);
    hash.replacedCount = 0;
  }
  db.changed(key, event);
  if (hash.size === 0) db.delete(key, 'del');
}

function hset(db: Database, args: Args): number {
  if (args.length % 2 === 1) throw arityError(option(args[0]));
  const hash = hashAt(db, args[1]);
  const before = hash.size;
  const fields = args.filter((_, at) => at >= 2 && at % 2 === 0);
  // The old values are not collected, because they can be large.
  hash.mapKeys(fields, (field, at) => {
    hash.set(field, args[3 + 2 * at] as string);
  });
  hashChanged(db, args[1], hash, 'hset');
  return hash.size - before;
}

function hmset(db: Database, args: Args): Reply {
  hset(db, args);
  return OK;
}

function hmget(db: Database, [, key, ...fields]: Args): Reply {
  const hash = hashAt(db, key);
  return hash.mapKeys(fields, (field) => collected(db, hash.get(field) ?? null));
}

function hdel(db: Database, [, key, ...fields]: Args): Reply {
  const hash = hashAt(db, key);
  const removed = hash.deleteAll(fields);
  if (removed > 0) hashChanged(db, key, hash, 'hdel');
  return removed;
}

function hincrby(db: Database, [, key, field, amount]: Args): Reply {
  const by = int64(amount);
  const hash = hashAt(db, key);
  const total = sum(int64(hash.get(field) ?? '0', 'hash value is not an integer'), by);
  hash.set(field, String(total), true);
  hashChanged(db, key, hash, 'hincrby');
  return total;
}

function hincrbyfloat(db: Database, [, key, field, amount]: Args): Reply {
  const by = longDouble(db, amount);
  if (by === 'infinite') fail('value is NaN or Infinity');
  const hash = hashAt(db, key);
  const total = floatSum(longDouble(db, hash.get(field) ?? '0', 'hash value is not a float'), by);
  hash.set(field, total, true);
  hashChanged(db, key, hash, 'hincrbyfloat');
  return total;
}
