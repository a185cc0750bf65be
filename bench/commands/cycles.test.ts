import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '#dist/base/prng.js';
import { portRowGroups } from '#dist/state/redis/port-commands.js';
import { commands } from '#dist/state/redis/table.js';
import { commandsOf, cycles, UNTIMED } from './cycles.ts';
import { instanceOf } from './data.ts';
import { summaryOf } from './report.ts';

test('every command has either a cycle or a reason for having none', () => {
  const timed = new Set(
    cycles
      .flatMap(({ text }) => commandsOf(text.toLowerCase()))
      .flatMap(([name, subcommand]) => [name, `${name}|${subcommand}`]),
  );
  const names = [...commands, ...Object.values(portRowGroups).flat()].map(({ name }) => name);
  const isExcused = (name: string) => Object.values(UNTIMED).some((pattern) => pattern.test(name));
  assert.deepEqual(
    names.filter((name) => timed.has(name) === isExcused(name)),
    [],
  );
});

test('every placeholder has a value', () => {
  const instance = (text: string) => instanceOf(text, { elements: 10, valueBytes: 8 }, 'new', createPrng(1));
  for (const { text } of cycles) assert.doesNotMatch(instance(text).join(), /\$/);
  assert.throws(() => instance('GET $kye'), /unknown placeholder \$kye/);
});

test('the summary ranks the cycles, and finds one that suffers from larger collections', () => {
  const timed = (cycle: string, size: number, own: number) => ({
    cycle,
    size,
    own: [own],
    original: [100],
    baseline: [],
  });
  const lines = summaryOf([
    timed('LLEN list', 10, 50),
    timed('LLEN list', 1_000, 40),
    timed('LINDEX list 5', 10, 60),
    timed('LINDEX list 5', 1_000, 10),
    { ...timed('DIGEST key', 10, 1), original: [] },
  ]).split('\n');
  assert.match(lines[1] ?? '', /median of 4 ratios to the original is 0\.45, and 1 are below 0\.3/);
  assert.match(lines[2] ?? '', /^0\.10 .*LINDEX list 5 {2}\[1,000\]$/);
  assert.match(lines.at(-4) ?? '', /^no original .*DIGEST key/);
  assert.deepEqual(lines.slice(-2), ['Ratios or rates that a larger size divides by more than 4:', lines[2]]);
});
