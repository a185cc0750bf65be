import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fuzz } from '../../fuzz/fuzz.ts';
import { ServerFuzzer } from '../../fuzz/server/server-fuzzer.ts';
import { soak } from '../../support/full.ts';
import { freePorts } from '../../support/ports.ts';

test('a server survives malformed requests to every route, method and command', async () => {
  const fuzzer = new ServerFuzzer(freePorts);
  const targets = await fuzzer.targets();
  const failure = await fuzz(fuzzer, { inputs: targets.length * (soak ? 10 : 1), seed: 1 });
  assert.equal(failure?.error, undefined, `seed ${failure?.seed}: ${String(failure?.error)}`);
  const protocols = new Set(targets.map(({ name }) => name.split(' ')[0]));
  assert.deepEqual([...protocols], ['http', 'grpc', 'json', 'text', 'memcached', 'redis', 'rpc', 'logport']);
});

test('seeds that once failed pass', async () => {
  for (const seed of [1_056])
    assert.equal(await fuzz(new ServerFuzzer(freePorts), { inputs: 1, seed }), null);
});
