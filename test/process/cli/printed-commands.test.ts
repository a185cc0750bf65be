import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { allCommands } from '../../support/command-table.ts';
import { root } from '../../support/root.ts';

test('every command that a message suggests has the subcommand and the options that it names', async () => {
  const commands = await allCommands();
  const firstWords = new Set([...commands.keys()].map((name) => name.split(' ')[0]));
  const files = readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' }).filter(
    (file) => /\.tsx?$/.test(file) && !file.includes('.test'),
  );
  const faults: string[] = [];
  let checked = 0;
  for (const file of files) {
    const text = readFileSync(join(root, 'src', file), 'utf8');
    // A suggestion ends at a punctuation mark, or where the next one begins.
    for (const [line, first = '', rest = ''] of text.matchAll(
      /\bkvraft ([a-z-]+)((?:(?!kvraft )[^\n,;:()'"`])*)/g,
    )) {
      const options = rest.match(/(?<= )--[a-z-]+/g)?.filter((option) => option !== '--help') ?? [];
      if (!firstWords.has(first) || options.length === 0) continue;
      const command = commands.get(`${first} ${rest.trim().split(' ')[0]}`) ?? commands.get(first);
      const known = command?.options.flatMap(({ long, short }) => [long, short]) ?? [];
      if (!options.every((option) => known.includes(option))) faults.push(`${file}: ${line}`);
      checked++;
    }
  }
  assert.ok(checked > 20);
  assert.deepEqual(faults, []);
});
