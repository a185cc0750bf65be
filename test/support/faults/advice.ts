import assert from 'node:assert/strict';
import type { Problem } from '#dist/api/http/problems.js';
import { kvraft } from '../command.ts';

/** The arguments of a kvraft command in a problem's advice. */
export function printedCommand({ nextStep }: Problem, name: string): string[] {
  const words = new RegExp(`\`kvraft (${name}[^\`]*)\``).exec(nextStep)?.[1];
  assert.ok(words !== undefined, `the advice has no command ${name}: ${nextStep}`);
  return words.split(' ');
}

/** Runs a command as the advice prints it, with `values` for its placeholders, and returns its output. Further values are appended. */
export async function runPrinted(problem: Problem, name: string, ...values: string[]): Promise<string> {
  const words = printedCommand(problem, name).map((word) =>
    word.startsWith('<') ? (values.shift() ?? word) : word,
  );
  const { code, stdout, stderr } = await kvraft(...words, ...values);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}
