import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Command, type CommanderError } from 'commander';
import type { KvraftError } from '../../common/errors.ts';
import { generateHistory } from '#test/support/verification/linearizability/generator.js';
import { formatHistory } from '../../verification/linearizability/history-json.ts';
import { registerCheck } from './check-command.ts';

const legal = [
  ...formatHistory(generateHistory({ seed: 1, model: 'append', clients: 3, keys: 2, operations: 50 })),
].join('');
const illegal = [
  { client: 'a', kind: 'put', key: 'x', value: '1', callMs: 0, returnMs: 1, outcome: 'ok' },
  {
    client: 7,
    kind: 'get',
    key: 'x',
    callMs: 2,
    returnMs: 3,
    outcome: 'ok',
    result: { status: 'not-found' },
  },
]
  .map((line) => JSON.stringify(line))
  .join('\n');

/** Creates a directory that contains one file, `history.jsonl`. */
function directoryWith(t: TestContext, history: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-check-'));
  t.after(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'history.jsonl'), history);
  return directory;
}

/** Runs the command and returns its output, its exit code and any error that it threw. */
function run(t: TestContext, ...argv: string[]): { printed: string; exitCode: unknown; error: unknown } {
  const lines: string[] = [];
  const log = t.mock.method(console, 'log', (line: string) => lines.push(line));
  const program = new Command().exitOverride().configureOutput({ writeErr: () => undefined });
  registerCheck(program);
  let error: unknown;
  try {
    program.parse(['check', ...argv], { from: 'user' });
  } catch (thrown) {
    error = thrown;
  }
  const { exitCode } = process;
  process.exitCode = undefined;
  log.mock.restore();
  return { printed: lines.join('\n'), exitCode, error };
}

test('a linearizable history exits with code 0', (t) => {
  const { printed, exitCode } = run(t, join(directoryWith(t, legal), 'history.jsonl'));
  assert.equal(printed, 'history.jsonl: linearizable (50 operations on 2 keys, model append)');
  assert.equal(exitCode, 0);
});

test('a non-linearizable history exits with code 1 and reports the offending operation', (t) => {
  const { printed, exitCode } = run(t, join(directoryWith(t, illegal), 'history.jsonl'));
  assert.equal(exitCode, 1);
  assert.match(printed, /history.jsonl: NOT linearizable \(2 operations on 1 key, model register\)/);
  assert.match(printed, /key "x": cannot linearize the get by client 7 \(2 to 3 ms\)/);
  assert.match(printed, /it read absent, but the value is "1"/);
});

test('--json prints the result as JSON', (t) => {
  const { printed, exitCode } = run(t, join(directoryWith(t, illegal), 'history.jsonl'), '--json');
  assert.equal(exitCode, 1);
  const result = JSON.parse(printed) as {
    verdict: string;
    model: string;
    operations: number;
    illegal: object[];
  };
  assert.deepEqual([result.verdict, result.model, result.operations], ['illegal', 'register', 2]);
  const reason = 'it read absent, but the value is "1"';
  assert.deepEqual(result.illegal, [
    { key: '"x"', operations: 2, order: [0], operation: 1, reason, state: '"1"', isFirst: true },
  ]);
});

test('--html writes the report', (t) => {
  const directory = directoryWith(t, illegal);
  run(t, join(directory, 'history.jsonl'), '--html', join(directory, 'report.html'));
  assert.match(
    readFileSync(join(directory, 'report.html'), 'utf8'),
    /^<!doctype html>.*<title>history.jsonl<\/title>/s,
  );
});

test('--model selects the model to check against', (t) => {
  const file = join(directoryWith(t, illegal), 'history.jsonl');
  assert.match(run(t, file, '--model', 'append', '--json').printed, /"model":"append"/);
  const { error } = run(t, file, '--model', 'versioned');
  assert.match((error as KvraftError).message, /the versioned model does not support put/);
  assert.equal((error as KvraftError).code, 'INVALID_ARGUMENT');
});

test('a check that times out exits with code 3', (t) => {
  const hard = generateHistory({
    seed: 4,
    model: 'append',
    clients: 30,
    keys: 1,
    operations: 4_000,
    values: 2,
    unknownRate: 0.1,
  });
  const file = join(directoryWith(t, [...formatHistory(hard)].join('')), 'history.jsonl');
  const { printed, exitCode } = run(t, file, '--timeout', '0.2');
  assert.match(printed, /history.jsonl: not decided .*\n {2}not decided: 1 of 1 key; out of time/);
  assert.equal(exitCode, 3);
});

test('an invalid file or argument is rejected with the reason', (t) => {
  const directory = directoryWith(t, `${illegal}\n{"client":1}`);
  const file = join(directory, 'history.jsonl');
  const refusals: [argv: string[], code: string, message: RegExp][] = [
    [[file], 'INVALID_ARGUMENT', /history.jsonl: line 3: "kind" must be one of/],
    [[join(directory, 'absent')], 'INVALID_ARGUMENT', /cannot read .*absent: ENOENT/],
    [[], 'commander.missingArgument', /missing required argument 'file'/],
    [
      [file, '--model', 'queue'],
      'commander.invalidArgument',
      /Allowed choices are register, append, versioned/,
    ],
    [[file, '--timeout', '0'], 'commander.invalidArgument', /a duration is a number above 0/],
  ];
  for (const [argv, code, message] of refusals) {
    const { error } = run(t, ...argv);
    assert.equal((error as KvraftError | CommanderError).code, code);
    assert.match((error as Error).message, message);
  }
  writeFileSync(file, illegal);
  const { error } = run(t, file, '--html', join(directory, 'no', 'report.html'));
  assert.match((error as Error).message, /cannot write .*report.html/);
});
