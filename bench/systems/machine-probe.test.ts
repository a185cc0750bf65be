import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';

const STALL_MS = 200;

test('the machine probe detects a stall of the whole process', async (context) => {
  const program = `import(${JSON.stringify(new URL('machine-probe.js', import.meta.url).href)}).then(
    ({ MachineProbe }) => {
      const probe = new MachineProbe();
      setInterval(() => console.log(probe.maxMs), 10);
    });`;
  const child = spawn(process.execPath, ['--eval', program]);
  context.after(() => child.kill('SIGKILL'));
  for await (const line of createInterface(child.stdout)) {
    if (Number(line) > STALL_MS / 2) return;
    // The probe's thread may not have started yet, in which case the loop repeats.
    child.kill('SIGSTOP');
    await sleep(STALL_MS);
    child.kill('SIGCONT');
  }
  assert.fail('the probe ended');
});
