import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Command } from 'commander';
import { loadCommands } from '#dist/cli/registry/commands.js';
import { candidatesFor } from '#dist/cli/shell/completion-command.js';
import { configureHelp } from '#dist/cli/program/help.js';
import { kvraft } from '../../support/command.ts';

const COLUMNS = 80;
const SCREEN_LINES = 40;

/** Pairs of spellings that must run the same command. */
const spellings = [
  ['slow-requests', 'explain'],
  ['ls', 'list'],
  ['delete', 'rm'],
  ['auth on', 'auth enable'],
  ['auth off', 'auth disable'],
  ['user may', 'user check'],
  ['user password', 'user passwd'],
  ['user remove', 'user delete'],
  ['role remove', 'role delete'],
  ['token create', 'token add'],
  ['token remove', 'token revoke'],
] as const;

/** Loads the program as the command line does for this first word. */
async function programFor(name: string): Promise<Command> {
  const program = new Command('kvraft');
  configureHelp(program);
  await loadCommands(program, name);
  return program;
}

async function commandFor(line: string): Promise<Command> {
  const words = line.split(' ');
  let command = await programFor(words[0] ?? '');
  assert.equal(command.commands.length, 1, `${line} loads only its own code`);
  for (const word of words) {
    const inner = command.commands.find((each) => [each.name(), ...each.aliases()].includes(word));
    assert.ok(inner !== undefined, line);
    command = inner;
  }
  return command;
}

function helpOf(command: Command): string {
  let text = '';
  command.configureOutput({
    writeOut: (part) => void (text += part),
    getOutHelpWidth: () => COLUMNS,
    getOutHasColors: () => false,
  });
  command.outputHelp();
  return text;
}

const descendants = ({ commands }: Command): Command[] =>
  commands.flatMap((command) => [command, ...descendants(command)]);

const overlong = (text: string): string[] => text.split('\n').filter((line) => line.length > COLUMNS);

test('the top-level help fits one screen and lists every command under its current name', async () => {
  const { code, stdout } = await kvraft('--help');
  assert.equal(code, 0);
  assert.ok(stdout.trimEnd().split('\n').length <= SCREEN_LINES, stdout);
  assert.deepEqual(overlong(stdout), []);
  assert.deepEqual(stdout.match(/^.+:$/gm), [
    'From Redis to production (under systemd, start with install --redis):',
    'Keys:',
    'Backup and migration:',
    'Cluster:',
    'Access control:',
    'Diagnosis and tools:',
    'Testing:',
  ]);
  const listed = [...stdout.matchAll(/ {2}([a-z-]+) {2,}\w/g)].map(([, name]) => name);
  const names = (await programFor('')).commands.map((command) => command.name());
  assert.deepEqual(
    listed,
    names.filter((name) => !['pod', 'settle', 'detach'].includes(name)),
  );
  assert.doesNotMatch(stdout, /explain/);
});

test('the help of every command fits 80 columns and lists its exit codes once', async () => {
  for (const command of descendants(await programFor(''))) {
    const text = helpOf(command);
    assert.deepEqual(overlong(text), [], command.name());
    const tables = text.match(/^Exit codes:\n {2}0 {2}/gm) ?? [];
    assert.equal(tables.length, command.commands.length > 0 ? 0 : 1, text);
    assert.match(text, command.commands.length > 0 ? /^Commands:/m : /^ {2}2 {2}invalid usage/m);
  }
  assert.match(helpOf(await commandFor('check')), /^ {2}1 {2}not linearizable$/m);
  assert.match(helpOf(await commandFor('put')), /^ {2}5 {2}a write was sent/m);
  for (const name of ['server', 'monitor'])
    assert.match(helpOf(await commandFor(name)), /^ {2}4 {2}the other members/m);
});

test('both spellings of a command have the same arguments and options', async () => {
  const withoutUsage = async (line: string): Promise<string> =>
    helpOf(await commandFor(line)).replace(/^Usage: .* \[options\]/, '');
  for (const [one, other] of spellings) assert.equal(await withoutUsage(one), await withoutUsage(other));
});

test('member add accepts --read-replica for --copy', async () => {
  for (const flag of ['--read-replica', '--copy']) {
    const add = await commandFor('member add');
    add.parseOptions([flag]);
    assert.equal(add.opts()['copy'], true);
  }
});

test('completion offers the current names, and an alias if no name matches', async () => {
  const complete = async (line: string): Promise<string[]> => {
    const program = await programFor(line.split(' ')[0] ?? '');
    const candidates = await candidatesFor(program, `kvraft ${line}`, () => Promise.resolve(['a-key']));
    return candidates.map(({ word }) => word);
  };
  assert.deepEqual(await complete('sl'), ['slow-requests']);
  assert.deepEqual(await complete('leader t'), ['transfer']);
  assert.deepEqual(await complete('member r'), ['replace', 'remove']);
  assert.deepEqual(await complete('re'), ['redis-server', 'redis', 'restore', 'recover']);
  assert.deepEqual(await complete('ex'), ['export']);
  assert.deepEqual(await complete('auth en'), ['enable']);
  assert.deepEqual(await complete('list a'), ['a-key']);
  assert.deepEqual(await complete('check-store a'), [], 'a directory is left to the shell');
  assert.deepEqual(await complete('explain --l'), ['--limit']);
  assert.deepEqual(await complete('member add --r'), ['--rpc-port', '--redis-port', '--read-replica']);
});

test('a usage error refers to the help of the command that failed', async () => {
  for (const line of ['get', 'quota set']) {
    const { code, stderr } = await kvraft(...line.split(' '));
    assert.equal(code, 2);
    assert.ok(stderr.includes(`(run "kvraft ${line} --help" for usage)`), stderr);
  }
});
