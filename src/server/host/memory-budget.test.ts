import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../base/logger.ts';
import { limits } from '../../common/limits.ts';
import { MemoryAccount } from '../../common/memory-account.ts';
import { budgetBesideFiles, connectionsWithin, logMemory, memoryBudget } from './memory-budget.ts';

const MIB = 2 ** 20;

test('no part of the budget shrinks with more memory, and the accounts leave space for the rest', () => {
  let before = memoryBudget(256 * MIB, Infinity);
  for (let mib = 256; mib <= 8_192; mib += 32) {
    const budget = memoryBudget(mib * MIB, Infinity);
    for (const part of ['requestBytes', 'clientBytes'] as const)
      assert(budget[part] >= before[part], `${part} at ${mib} MiB`);
    assert(connectionsWithin(budget) >= connectionsWithin(before), `connections at ${mib} MiB`);
    assert(budget.requestBytes + budget.clientBytes <= 0.65 * budget.bytesMax, `${mib} MiB`);
    before = budget;
  }
});

test('from 384 MiB, a server can receive the largest value', () => {
  const { clientBytes, requestBytes } = memoryBudget(384 * MIB, Infinity);
  assert(0.75 * new MemoryAccount(clientBytes).shareOf('connections') > limits.valueBytesCeiling);
  assert(requestBytes / 4 > limits.valueBytesCeiling);
});

test('files in memory lower the budget only where both would exceed the limit', () => {
  const mibWith = (setMib?: number): number =>
    budgetBesideFiles(1_024 * MIB, 256 * MIB, setMib && setMib * MIB).bytesMax / MIB;
  assert.deepEqual([undefined, 512, 900, 2_048].map(mibWith), [768, 512, 768, 1_792]);
});

test('a request fits into the heap that Node.js allows', () => {
  assert.equal(memoryBudget(8_192 * MIB, 256 * MIB).requestBytes, 192 * MIB);
});

test('the log advises memoryBytesMax if a limit may be invisible', () => {
  for (const isGuessed of [true, false]) {
    let log = '';
    const info = (_fields: object, message: string): void => void (log += message);
    logMemory({ ...silentLogger, info }, memoryBudget(8_192 * MIB), isGuessed);
    assert.equal(log.includes('set memoryBytesMax'), isGuessed);
  }
});
