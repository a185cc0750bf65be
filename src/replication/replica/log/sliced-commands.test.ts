import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryStorage } from '../../../state/values/memory-storage.ts';
import { decodeEntry, encodeSlice, type Proposal, type Slice } from './envelope.ts';
import { SlicedCommands } from './sliced-commands.ts';

const command = Buffer.from('a command that is long');

function slice(offset: number, length: number, rest: Partial<Slice> = {}): Slice {
  const bytes = command.subarray(offset, offset + length);
  const whole = { origin: 1, boot: 7, id: 3, commandBytes: command.length, offset, bytes, ...rest };
  const content = decodeEntry(encodeSlice(whole));
  assert.ok(content.kind === 'slice');
  return content.slice;
}

const textOf = (proposal: Proposal | null): string | null =>
  proposal === null ? null : Buffer.from(proposal.command).toString();

const count = (storage: MemoryStorage): number => [...storage.range({ start: '', end: '\xff' })].length;

test('a command completes with its last slice, and duplicate or out-of-order slices are ignored', () => {
  const commands = new SlicedCommands(new MemoryStorage());
  const takes = [slice(0, 10), slice(15, 7), slice(0, 10), slice(10, 5), slice(10, 5)];
  for (const each of takes) assert.equal(commands.take(each), null);
  assert.equal(commands.arrivedBytes(1, 7, 3), 15);
  assert.equal(textOf(commands.take(slice(15, 7))), command.toString());
  assert.equal(commands.take(slice(15, 7)), null);
  assert.equal(commands.arrivedBytes(1, 7, 3), 0);
});

test("commands of different members can interleave, and a member's new command replaces its unfinished one", () => {
  const commands = new SlicedCommands(new MemoryStorage());
  for (const origin of [1, 2]) commands.take(slice(0, 10, { origin }));
  commands.take(slice(0, 10, { id: 4 }));
  assert.equal(commands.take(slice(10, 12)), null);
  assert.equal(textOf(commands.take(slice(10, 12, { origin: 2 }))), command.toString());
  assert.equal(textOf(commands.take(slice(10, 12, { id: 4 }))), command.toString());
});

test('saved slices survive a restart, and are deleted when the command completes', () => {
  const storage = new MemoryStorage();
  const first = new SlicedCommands(storage);
  for (const offset of [0, 5, 10]) {
    first.take(slice(offset, 5));
    if (offset > 0) first.save();
  }
  assert.equal(count(storage), 2);
  const second = new SlicedCommands(storage);
  assert.equal(second.arrivedBytes(1, 7, 3), 15);
  second.save();
  assert.equal(count(storage), 2);
  assert.equal(textOf(second.take(slice(15, 7))), command.toString());
  assert.equal(count(storage), 0);
});

test('unfinished commands of restarted or removed members are dropped', () => {
  const storage = new MemoryStorage();
  const commands = new SlicedCommands(storage);
  for (const origin of [1, 2]) commands.take(slice(0, 10, { origin }));
  commands.save();
  commands.hear(1, 7);
  commands.retain([1, 2]);
  assert.equal(count(storage), 2);
  commands.hear(1, 8);
  assert.deepEqual([commands.arrivedBytes(1, 7, 3), commands.arrivedBytes(2, 7, 3)], [0, 10]);
  commands.retain([1, 3]);
  assert.equal(count(storage), 0);
});

test('out-of-range slices are rejected', () => {
  const entry = encodeSlice({ ...slice(0, 10), commandBytes: 9 });
  const huge = encodeSlice({ ...slice(0, 10), commandBytes: 2 ** 31 });
  for (const bytes of [entry, huge, entry.subarray(0, 20)])
    assert.throws(() => decodeEntry(bytes), /out-of-range slice/);
});
