import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { Program } from './command.ts';

test('a killed program ends although its child still has its output open', async (t) => {
  const program = new Program('-c', ['sleep 1d & echo $!; wait'], { runtime: 'sh' });
  await once(program.process.stdout!, 'data');
  t.after(() => process.kill(Number(program.stdout)));
  assert.equal((await program.ended(0)).signal, 'SIGKILL');
});
