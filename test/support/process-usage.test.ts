import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cpuSeconds, memoryUse, parseCpuSeconds, parseMemoryUse, threadSeconds } from './process-usage.ts';

test('user and system time are parsed regardless of the process name', () => {
  const rest = 'S 1 2 3 4 5 6 7 8 9 10 250 50 0 0 20 0 11';
  assert.equal(parseCpuSeconds(`77 (node) ${rest}`), 3);
  assert.equal(parseCpuSeconds(`77 (a) b (c)) ${rest}`), 3);
});

test('CPU time is counted for this process, and is 0 for a missing process', () => {
  const before = cpuSeconds(process.pid);
  const cpu = process.cpuUsage();
  while (process.cpuUsage(cpu).user < 60_000);
  assert.ok(cpuSeconds(process.pid) > before);
  assert.equal(cpuSeconds(2 ** 22 + 1), 0);
});

test('CPU time is reported per thread, and the main thread has the process ID', () => {
  const before = threadSeconds(process.pid);
  const cpu = process.cpuUsage();
  while (process.cpuUsage(cpu).user < 60_000);
  const after = threadSeconds(process.pid);
  assert.ok(after.size > 1);
  assert.ok((after.get(process.pid) ?? 0) > (before.get(process.pid) ?? 0));
  assert.equal(threadSeconds(2 ** 22 + 1).size, 0);
});

test('resident memory and its components are parsed', () => {
  const status =
    'Name:\tnode\nVmHWM:\t    4096 kB\nVmRSS:\t    2048 kB\nRssAnon:\t    1024 kB\nRssFile:\t     512 kB\nRssShmem:\t       0 kB\n';
  assert.deepEqual(parseMemoryUse(status), { totalMib: 2, ownMib: 1, fileMib: 0.5, mostMib: 4 });
  assert.throws(() => parseMemoryUse('Name: x\n'), /VmRSS/);
});

test('an allocation increases the reported memory of this process', () => {
  const before = memoryUse(process.pid).ownMib;
  const block = Buffer.alloc(64 * 2 ** 20, 1);
  assert.ok(memoryUse(process.pid).ownMib - before > 32);
  assert.equal(block.length, 64 * 2 ** 20);
});
