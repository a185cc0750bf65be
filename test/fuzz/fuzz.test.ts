import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Policy } from '#dist/server/service/access/policy.js';
import { MemcachedLine } from '#dist/server/protocols/memcached/wire/memcached-line.js';
import { TextLine } from '#dist/server/protocols/text/wire/text-line.js';
import { TextReplies } from '#dist/server/protocols/text/wire/text-replies.js';
import { fuzz, type FuzzProtocol } from './fuzz.ts';
import { memcachedProtocol } from './memcached.ts';
import { protocols } from './protocols.ts';
import { textProtocol } from './text.ts';
import { usersProtocol } from './users.ts';
import { sample, soak } from '../support/full.ts';

const seed = 1;

/** Smaller sample sizes for the slower protocols. */
const samples: Readonly<Record<string, number>> = {
  http: 100,
  input: 100,
  memcached: 200,
  'memcached-binary': 200,
  rdb: 20,
  rpc: 200,
  'text-sockets': 100,
  users: 100,
};

for (const protocol of protocols) {
  const inputs = sample(samples[protocol.name] ?? 500) * (soak ? 50 : 1);
  test(`${protocol.name} passes ${inputs} random inputs`, async () => {
    const failure = await fuzz(protocol, { inputs, seed });
    assert.equal(failure?.error, undefined, `seed ${failure?.seed}`);
  });
}

/**
 * Returns the seed of the first input that detects the bug injected by `plant`, which returns a function that
 * removes it.
 */
async function foundBy(protocol: FuzzProtocol, plant: () => () => void): Promise<number | undefined> {
  const undo = plant();
  const failure = await fuzz(protocol, { inputs: 2_000, seed });
  undo();
  if (failure === null) return undefined;
  const again = plant();
  const repeated = await fuzz(protocol, { inputs: 1, seed: failure.seed });
  again();
  assert.equal(String(repeated?.error), String(failure.error), 'the seed reproduces the failure');
  return failure.seed;
}

test('the fuzzer detects a wrong reply, and the seed reproduces it', async () => {
  const found = await foundBy(textProtocol, () => {
    // oxlint-disable-next-line typescript/unbound-method -- put back as it was
    const { deleted } = TextReplies.prototype;
    TextReplies.prototype.deleted = function misspelt(): void {
      this.line('DELETE');
    };
    return () => {
      TextReplies.prototype.deleted = deleted;
    };
  });
  assert.notEqual(found, undefined);
});

test('the fuzzer detects a line parser that is too lenient', async () => {
  const found = await foundBy(textProtocol, () => {
    // oxlint-disable-next-line typescript/unbound-method -- put back as it was
    const { read } = TextLine.prototype;
    TextLine.prototype.read = function kind(bytes, start, end) {
      const hasTail = bytes[end - 1] === 0x0d;
      return read.call(this, bytes, start, hasTail ? end - 1 : end);
    };
    return () => {
      TextLine.prototype.read = read;
    };
  });
  assert.notEqual(found, undefined);
});

test('the fuzzer detects memcached values that are parsed as requests', async () => {
  const found = await foundBy(memcachedProtocol, () => {
    // oxlint-disable-next-line typescript/unbound-method -- put back as it was
    const { read } = MemcachedLine.prototype;
    MemcachedLine.prototype.read = function careless(bytes, start, end, out) {
      const follow = read.call(this, bytes, start, end, out);
      return follow === 'skip' ? 'line' : follow;
    };
    return () => {
      MemcachedLine.prototype.read = read;
    };
  });
  assert.notEqual(found, undefined);
});

test('the fuzzer detects a missing permission check', async () => {
  const found = await foundBy(usersProtocol, () => {
    // oxlint-disable-next-line typescript/unbound-method -- put back as it was
    const { decide } = Policy.prototype;
    Policy.prototype.decide = function (principal, request, isFinal) {
      return request.type === 'keys' ? null : decide.call(this, principal, request, isFinal);
    };
    return () => {
      Policy.prototype.decide = decide;
    };
  });
  assert.notEqual(found, undefined);
});
