import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cpuSeconds, parseCpuSeconds, threadSeconds } from './cpu-time.ts';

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
