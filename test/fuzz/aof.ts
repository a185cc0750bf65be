import assert from 'node:assert/strict';
import { bytesOf } from '#dist/base/byte-strings.js';
import type { Prng } from '#dist/base/prng.js';
import { KvraftError } from '#dist/common/errors.js';
import { CommandReader } from '#dist/migration/aof/command-reader.js';
import { parseManifest } from '#dist/migration/aof/manifest.js';
import { encodeCommand } from '#dist/migration/redis/resp.js';
import { chunks, mutate, pick, repeat } from './choices.ts';
import type { FuzzProtocol } from './fuzz.ts';

const WORDS = [
  '',
  '*',
  '$',
  '#',
  '\r\n',
  '\n',
  '0',
  '-1',
  '99999999999',
  '*1\r\n$4\r\nEXEC\r\n',
  '\0',
  '\xff',
];
const MANIFEST_WORDS = [' ', '"', "'", '\\', '\\x2f', '/', '\n', '#', 'type b', 'seq 0', 'file'];

export const aofProtocol: FuzzProtocol = {
  name: 'aof',
  about:
    'an append-only file gives its complete commands and blocks, wherever it ends and in any chunks; damage is refused cleanly',
  run(prng) {
    const units = repeat(prng.below(8), () => randomUnit(prng));
    const text = units.map((unit) => unit.text).join('');
    const length = prng.chance(0.3) ? text.length : prng.below(text.length + 1);
    let end = 0;
    const complete = units.filter((unit) => (end += unit.text.length) <= length);
    assert.deepEqual(outcomeOf(chunks(prng, bytesOf(text.slice(0, length)))), {
      commands: complete.flatMap((unit) => unit.commands),
      offset: complete.reduce((sum, unit) => sum + unit.text.length, 0),
    });
    const damaged = bytesOf(mutate(prng, text, WORDS));
    assert.deepEqual(outcomeOf(chunks(prng, damaged)), outcomeOf([damaged]));

    const manifest = mutate(
      prng,
      'file "a b" seq 1 type b\nfile c seq 1 type h\nfile d seq 2 type i\n',
      MANIFEST_WORDS,
    );
    const names = orMessage(() => parseManifest(manifest, 'manifest'));
    assert.ok(typeof names === 'string' || names.every((name) => /^[^/\\\0]+$/.test(name)));
  },
};

function randomUnit(prng: Prng): { readonly text: string; readonly commands: string[][] } {
  if (prng.chance(0.2)) return { text: `#TS:${prng.uint32()}\r\n`, commands: [] };
  const isBlock = prng.chance(0.3);
  const commands = repeat(isBlock ? prng.below(4) : 1, () => [
    'SET',
    ...repeat(prng.below(4), () => pick(prng, WORDS).repeat(prng.below(9))),
  ]);
  return {
    text: (isBlock ? [['MULTI'], ...commands, ['exec']] : commands).map(encodeCommand).join(''),
    commands,
  };
}

const outcomeOf = (file: Iterable<Buffer>): unknown =>
  orMessage(() => {
    const reader = new CommandReader();
    return { commands: [...file].flatMap((chunk) => reader.push(chunk)), offset: reader.completeOffset };
  });

function orMessage<T>(run: () => T): T | string {
  try {
    return run();
  } catch (error) {
    if (error instanceof KvraftError) return error.message;
    throw error;
  }
}
