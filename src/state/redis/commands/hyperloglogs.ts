/** Commands for HyperLogLogs: strings that estimate the number of distinct elements that were added to them. */
import { OK, type Reply } from '../../../api/redis/reply.ts';
import type { Args } from '../arguments.ts';
import { read, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { allKeys, oneKey } from '../key-spec.ts';
import { estimate, registerOf, REGISTERS } from '../hyperloglog/registers.ts';
import { COST_OF_REGISTERS, Sketch } from '../hyperloglog/sketch.ts';
import { COST, costOfBytes } from '../work.ts';

export const hyperLogLogCommands: readonly Command[] = [
  write('pfadd', -2, 'fast', 'enforced', oneKey('RW insert'), pfadd),
  // The count of a single key is cached in its value.
  { ...read('pfcount', -2, 'slow', allKeys('RW access'), pfcount), mayWrite: (args) => args.length === 2 },
  write('pfmerge', -2, 'slow', 'enforced', allKeys('RW access insert', 'RO access'), pfmerge),
];

function pfadd(db: Database, [, key, ...elements]: Args): Reply {
  const sketch = new Sketch(db, key);
  let isChanged = !sketch.exists;
  for (const element of elements) {
    db.work.charge(COST.element + costOfBytes(element.length));
    const { index, rank } = registerOf(element);
    if (sketch.raise(index, rank)) isChanged = true;
  }
  if (!isChanged) return 0;
  sketch.save(null);
  db.notify('$', 'pfadd', key);
  return 1;
}

/** The highest rank of each register among these keys, and whether any of them is dense. */
function unionOf(db: Database, keys: readonly string[]): { ranks: Uint8Array; isDense: boolean } {
  db.work.charge(COST_OF_REGISTERS);
  const union = { ranks: new Uint8Array(REGISTERS), isDense: false };
  for (const key of keys) {
    if (db.typeOf(key) === null) continue;
    const sketch = new Sketch(db, key);
    sketch.mergeInto(union.ranks);
    union.isDense ||= sketch.isDense;
  }
  return union;
}

function pfcount(db: Database, [, ...keys]: Args): Reply {
  if (keys.length > 1) return estimate(unionOf(db, keys).ranks);
  const sketch = new Sketch(db, keys[0]);
  const { cachedCount } = sketch;
  if (cachedCount !== null) return cachedCount;
  const count = estimate(unionOf(db, keys).ranks);
  if (db.canWrite(keys[0])) sketch.save(count);
  return count;
}

function pfmerge(db: Database, [, ...keys]: Args): Reply {
  const { ranks, isDense } = unionOf(db, keys);
  const sketch = new Sketch(db, keys[0]);
  if (isDense) sketch.makeDense();
  sketch.raiseAll(ranks);
  sketch.save(null);
  db.notify('$', 'pfadd', keys[0]);
  return OK;
}
