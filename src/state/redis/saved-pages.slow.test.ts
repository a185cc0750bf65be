/** Snapshots, backups and restores of collections whose removed pages are still stored. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { heldAt } from '#test/support/state/backup/backup.js';
import { checkSaved, expire, open, run, type Opened } from '#test/support/state/kv.js';
import { Redis, type Parsed } from '#test/support/state/redis/redis.js';
import { dropBranchSizes } from '#test/support/state/redis/unsized-branches.js';
import { createPrng, type Prng } from '../../base/prng.ts';
import { StateBackup } from '../backup/backup.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import { PAGE_KEY_BYTES } from '../pages/pages.ts';
import { soak } from '#test/support/full.js';

const SEEDS = soak ? 15 : 3;
const STEPS = 40;
/** A leaf holds one element, and a branch of a sorted set only a few long keys, so the trees are deep. */
const element = (at: number): string => String(at).padStart(2_100, '0');
const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at);

const READS = ['lrange l# 0 -1', 'zrange z# 0 -1 withscores', 'xrange x# - +', 'xpending x# g'];
const contentsOf = (redis: Redis): unknown[] =>
  READS.flatMap((read) =>
    ['0', '1'].map((number) => redis.call(...read.replace('#', number).split(' '))),
  ).map((reply: Parsed) => (reply instanceof Error ? reply.message : reply));

const hasDetached = ({ opened }: Redis): boolean =>
  [...opened.storage.range(prefixRange(namespaces.discarded))].some(([key]) => key.length === PAGE_KEY_BYTES);

/** The commands of one block. */
function drawChange(prng: Prng, step: number): string[] {
  const [own, other] = prng.chance(0.5) ? [0, 1] : [1, 0];
  const ids = numbers(140 + prng.below(150)).map((at) => 1_000 * step + at + 1);
  const type = 'lzx'[prng.below(3)] as 'l' | 'z' | 'x';
  const key = type + own;
  const fill = {
    l: [`rpush ${key} ${ids.map(element).join(' ')}`],
    z: [
      `zadd ${key} ${ids
        .slice(0, 60)
        .map((id) => `${id % 7} ${element(id)}`)
        .join(' ')}`,
    ],
    x: [
      ...ids.map((id) => `xadd ${key} ${id} f ${element(id)}`),
      `xgroup create ${key} g 0`,
      `xreadgroup group g c streams ${key} >`,
    ],
  }[type];
  const trim = {
    l: `ltrim ${key} ${prng.below(150)} ${-1 - prng.below(150)}`,
    z: `zremrangebyrank ${key} ${prng.below(9)} ${-1 - prng.below(9)}`,
    x: prng.chance(0.8) ? `xtrim ${key} maxlen ${prng.below(20)}` : `xgroup destroy ${key} g`,
  }[type];
  const choices = [
    fill,
    fill,
    [trim],
    [trim],
    [...fill, trim],
    [trim, ...fill],
    [trim, `rename ${key} ${type}${other}`],
  ];
  return choices[prng.below(9)] ?? [prng.chance(0.5) ? `del ${key}` : `copy ${key} ${type}${other} replace`];
}

function backUp(source: Redis): Buffer[] {
  const backup = new StateBackup(heldAt(source.opened, source.nowMs));
  const blocks: Buffer[] = [];
  for (let block = backup.next(100_000); block !== null; block = backup.next(100_000)) blocks.push(block);
  return blocks;
}

/** Replaces all keys of the target. Its own removed pages must be gone first, because the backup can use their ids. */
function restore(target: Redis, blocks: readonly Buffer[], attempt: number, version: number): void {
  const { machine } = target.opened;
  const backup = 'ab'.repeat(16);
  target.call('flushall');
  const begin = { command: 'restore-begin', backup, attempt, version, logTimeMs: 1 } as const;
  while (run(machine, begin, target.nowMs).status === 'purging') expire(machine, (target.nowMs += 20));
  assert.equal(target.pageCount, 0);
  for (const [number, block] of blocks.entries())
    run(machine, { command: 'restore-block', backup, number, block }, target.nowMs);
  const reply = run(machine, { command: 'restore-end', backup, blocks: blocks.length }, target.nowMs);
  assert.deepEqual(reply, { status: 'restoring', next: blocks.length, isOver: true });
}

test('a snapshot and a restored backup continue like their source while detached subtrees await removal', () => {
  let checked = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    const prng = createPrng(seed);
    const options = seed % 2 === 0 ? { workingSetBytes: 64 * 1024 } : {};
    const source = new Redis(options);
    const restored = new Redis(options);
    const { machine } = source.opened;
    let snapshot = null as Opened | null;
    const apply = machine.apply.bind(machine);
    machine.apply = (...entry) => {
      snapshot?.machine.apply(...entry);
      return apply(...entry);
    };
    for (let step = 0; step < STEPS; step++) {
      const about = `seed ${seed}, step ${step}`;
      if (step === 8 && seed % 3 === 0) {
        dropBranchSizes(source);
        snapshot = null;
      }
      const change = drawChange(prng, step);
      source.block(change);
      restored.block(change);
      if (prng.chance(0.3)) expire(machine, (source.nowMs += 20));
      if (snapshot !== null) assert.equal(snapshot.machine.stateHash(), machine.stateHash(), about);
      if (!hasDetached(source) || prng.chance(0.5)) continue;
      checked++;
      // The restored cluster has made the same changes since the last backup.
      assert.deepEqual(contentsOf(restored), contentsOf(source), about);
      checkSaved(source.opened);
      snapshot = open(options, source.opened.storage.copy());
      restore(restored, backUp(source), step + 1, 2 ** 30 * (step + 1));
      assert.deepEqual(contentsOf(restored), contentsOf(source), about);
      assert(!hasDetached(restored), about);
      checkSaved(restored.opened);
    }
    for (const redis of [source, restored]) {
      redis.call('flushall');
      redis.settle();
      assert.equal(redis.pageCount, 0, `seed ${seed}`);
      checkSaved(redis.opened);
    }
    if (snapshot !== null) checkSaved(snapshot);
  }
  assert(checked >= 3 * SEEDS, `only ${checked} states had detached subtrees`);
});
