import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isDamage } from '../../common/damage.ts';
import { KvraftError } from '../../common/errors.ts';
import { OLDEST_RELEASE, RELEASE } from '../../common/releases.ts';
import { recordKey } from '../format/records.ts';
import { hasHeader } from '../saved/state-header.ts';
import { MemoryStorage } from '../values/memory-storage.ts';
import { MigratingMachine } from './migrating-machine.ts';
import { checkAnyState, loadFrozenProgram, type FrozenMachine } from './program.ts';
import { Client, set } from '#test/support/state/kv.js';

function open(storage = new MemoryStorage()) {
  const machine = new MigratingMachine(storage);
  machine.load();
  return { machine, storage };
}

const { KvStateMachine: Released } = loadFrozenProgram();

function openReleased(): FrozenMachine {
  const machine = new Released(new MemoryStorage());
  machine.load();
  return machine;
}

test('a new cluster never needs the frozen machine, and stores no release before its log names one', () => {
  const { machine, storage } = open();
  machine.save();
  assert.equal(hasHeader(storage), false);
  assert.equal(machine.stateHash(), openReleased().stateHash());
  machine.upgrade(RELEASE, 0);
  new Client(machine).do(1, set('a', '1'));
  assert.deepEqual([machine.isFrozen, machine.release, machine.keyCount], [false, RELEASE, 1]);
});

test('a cluster that the previous release has founded has the same state as there, from its first entry', () => {
  const { machine } = open();
  const released = openReleased();
  for (const each of [machine, released]) each.upgrade(OLDEST_RELEASE, 7);
  assert.equal(machine.isFrozen, false);
  assert.equal(machine.stateHash(), released.stateHash());
  assert.equal(machine.nextDeadlineMs(), released.nextDeadlineMs());
});

test('an unused store that has saved its empty state begins at the newest release like a blank one', () => {
  const unused = new MemoryStorage();
  const released = new Released(unused);
  released.load();
  released.save();
  const [saved, blank] = [open(unused), open()].map(({ machine, storage }) => {
    assert.deepEqual([machine.isFrozen, machine.stateHash()], [false, released.stateHash()]);
    machine.save();
    const { stateHash, savedStateHash } = checkAnyState(storage);
    assert.equal(stateHash, savedStateHash);
    machine.upgrade(RELEASE, 5);
    new Client(machine, 5).do(6, set('a', '1'));
    machine.save();
    return [machine.stateHash(), [...storage.range({ start: '', end: '\xff' })]];
  });
  assert.deepEqual(saved, blank);
});

for (let release = 1; release < OLDEST_RELEASE; release++) {
  test(`a log of release ${release} is applied by the frozen machine until it is upgraded and loaded again`, () => {
    const first = open();
    if (release > 1) first.machine.upgrade(release, 0);
    const client = new Client(first.machine);
    client.do(1, set('a', '1'));
    first.machine.save();
    const { stateHash, savedStateHash } = checkAnyState(first.storage);
    assert.deepEqual([stateHash, savedStateHash], [first.machine.stateHash(), stateHash]);

    const { machine } = open(first.storage);
    client.machine = machine;
    client.do(2, set('b', '2'));
    assert.deepEqual([machine.isFrozen, machine.needsReload], [true, false]);
    // A server that looked empty could give up its data, or load a dump over it.
    assert.deepEqual([machine.version, machine.writeCount, machine.keyCount], [2, 2, 2]);
    assert.throws(() => machine.openChangeFeed('', {} as never), { code: 'UNSUPPORTED_VERSION' });

    machine.upgrade(OLDEST_RELEASE, 3);
    assert.equal(machine.needsReload, true);
    const hash = machine.stateHash();
    machine.save();
    machine.load();
    assert.deepEqual([machine.isFrozen, machine.needsReload, machine.stateHash()], [false, false, hash]);
    client.do(4, set('c', '3'));
    const values = ['a', 'b', 'c'].map((key) => Buffer.from(machine.get(key)?.value ?? []).toString());
    assert.deepEqual(values, ['1', '2', '3']);
  });
}

test('damage that the frozen machine finds is recognized as damage', () => {
  const { machine, storage } = open();
  machine.upgrade(OLDEST_RELEASE - 1, 0);
  new Client(machine).do(1, set('a', '1'));
  machine.save();
  storage.put(recordKey('a'), Buffer.of(1));
  assert.throws(
    () => checkAnyState(storage),
    (error) => error instanceof KvraftError && isDamage(error),
  );
});
