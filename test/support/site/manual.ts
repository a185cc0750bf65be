/** The procedures of the manual, and the steps that commands print. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../root.ts';

const PAGES = [
  'production',
  'operations',
  'security',
  'upgrading',
  'redis-server',
  'redis-migration',
  'recovery',
];

/** Includes the blocks inside of lists. */
const blocks = PAGES.flatMap((page) =>
  Array.from(
    readFileSync(join(root, 'docs', `${page}.md`), 'utf8').matchAll(/^ *```sh\n([\s\S]*?)^ *```$/gm),
    ([, block = '']) => block,
  ),
);

/** The first shell block that matches, with each of the manual's example values replaced. */
export function procedure(wanted: RegExp, values: Readonly<Record<string, string>> = {}): string {
  const block =
    blocks.find((each) => wanted.test(each)) ?? assert.fail(`the manual has no procedure ${wanted}`);
  const examples = Object.keys(values);
  for (const example of examples) assert.ok(block.includes(example), `${example} in ${block}`);
  if (examples.length === 0) return block;
  const pattern = new RegExp(examples.map((each) => each.replaceAll(/\W/g, '\\$&')).join('|'), 'g');
  return block.replaceAll(pattern, (example) => values[example] ?? '');
}

/** The indented commands in the output of another. */
export const printedSteps = (output: string): string[] =>
  output.match(/(?<=^ {2})(?:tar|kvraft|ssh) .*/gm) ?? [];

/** The indented lines below a heading in the output of a command. */
export const section = (output: string, heading: string): string =>
  /^(?: {2}.*\n)+/m.exec(output.slice(output.indexOf(heading)))?.[0] ?? assert.fail(heading);
