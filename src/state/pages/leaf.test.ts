import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeNumber, encodeText, Malformed, Writer } from '../../api/redis/encoding.ts';
import { bytesOf, textOf } from '../../base/byte-strings.ts';
import { createPrng } from '../../base/prng.ts';
import { ByteReader } from './byte-reader.ts';
import { Leaf } from './leaf.ts';

type Entry = [key: string, value: string];

const decode = (text: string): Leaf => Leaf.decode(new ByteReader(bytesOf(text)), 1);

function encode(leaf: Leaf): string {
  const writer = new Writer();
  leaf.encode(writer);
  return textOf(writer.written());
}

function assertHas(leaf: Leaf, model: readonly Entry[]): void {
  assert.equal(encode(leaf), encodeNumber(model.length) + model.flat().map(encodeText).join(''));
  assert.equal(leaf.ownBytes, model.flat().join('').length);
  const scanned: Entry[] = [];
  leaf.scan(0, leaf.length, true, (...entry) => scanned.unshift(entry));
  assert.deepEqual(scanned, model);
  for (const [at, [key, value]] of model.entries()) {
    assert.deepEqual([leaf.keyAt(at), leaf.valueAt(at)], [key, value]);
    assert.equal(model[leaf.indexOf(key)]?.[0], key);
  }
}

test('a leaf agrees with an array, and its changes never reach an earlier copy', () => {
  const prng = createPrng(1);
  // These are the sizes at which a length takes another byte, or a value is kept as a string.
  const sizes = [0, 1, 5, 20, 127, 128, 300, 4_096, 4_097, 16_384];
  const draw = (): string =>
    String.fromCharCode(prng.below(256)).repeat(sizes[prng.below(prng.chance(0.1) ? sizes.length : 4)] ?? 0);
  let leaf = new Leaf();
  let model: Entry[] = [];
  for (let step = 0; step < 1_000; step++) {
    const [before, copy] = [[...model], prng.chance(0.3) ? leaf.copy() : null];
    const at = prng.below(model.length + 1);
    const entry: Entry = [draw(), draw()];
    const choice = at === model.length ? 0 : prng.below(9);
    if (choice < 3) {
      leaf.insert(at, ...entry);
      model.splice(at, 0, entry);
    } else if (choice === 3) {
      leaf.replace(at, entry[1]);
      model[at] = [(model[at] as Entry)[0], entry[1]];
    } else if (choice === 4) leaf.remove(at, model.splice(at, prng.below(3)).length);
    else if (choice === 5) {
      leaf.removeWhere(at, model.length, (key) => key.length === entry[0].length);
      model = model.filter(([key], index) => index < at || key.length !== entry[0].length);
    } else if (choice === 6) leaf = decode(encode(leaf));
    else {
      const right = leaf.splitOff(at);
      assertHas(right, model.slice(at));
      leaf = right.joined(leaf);
      model = [...model.slice(at), ...model.slice(0, at)];
    }
    assertHas(leaf, model);
    if (copy !== null) assertHas(copy, before);
  }
});

test('a leaf orders its keys as strings are ordered', () => {
  const long = 'k'.repeat(300);
  const keys = ['', '\0', 'a', 'a\0', 'ab', long, `${long}a`, `${long}b`, '\u007f', '\u0080', '\u00ff'];
  const leaf = new Leaf();
  for (const key of keys) leaf.insert(leaf.length, key, '');
  for (const [at, key] of keys.entries()) assert.deepEqual([leaf.search(key), leaf.indexOf(key)], [at, at]);
});

test('a leaf shortens lengths with needless bytes, and refuses a truncated encoding', () => {
  assertHas(decode('\u0001\u0081\0k\u0001v'), [['k', 'v']]);
  for (const text of ['', '\u0001', '\u0001\u0001k', '\u0001\u0001k\u0002v', '\u00ff\u00ff\u00ff\u007f\0\0'])
    assert.throws(() => decode(text), Malformed);
});
