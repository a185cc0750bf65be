import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { freePorts } from '../../support/ports.ts';
import { until } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

const KVRAFT = join(root, 'bin', 'kvraft.js');
const hasScript = spawnSync('script', ['--version']).status === 0;

let directory: string;
let servers: object[];
let server: { readonly log: () => string; readonly stop: () => Promise<unknown> };

/** Runs a shell script in which `$K` is the command line. */
function sh(script: string, input: Buffer = Buffer.alloc(0)): { code: number | null; output: string } {
  const K = `${process.execPath} ${KVRAFT}`;
  const env = { PATH: process.env['PATH'], HOME: directory, TERM: 'xterm', KVRAFT_TIMEOUT: '60s\r', K };
  const { status, stdout, stderr } = spawnSync('sh', ['-c', script], {
    cwd: directory,
    env,
    input,
    encoding: 'utf8',
  });
  return { code: status, output: stdout + stderr };
}

const configure = (path: string): void =>
  writeFileSync(join(directory, 'config.json'), JSON.stringify({ path, servers }));

function start(): typeof server {
  const child = spawn(process.execPath, [KVRAFT, 'server', '0'], {
    cwd: directory,
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let log = '';
  child.stderr.on('data', (chunk: Buffer) => (log += chunk.toString()));
  const closed = once(child, 'close');
  const stop = (): Promise<unknown> => {
    child.kill();
    return closed;
  };
  return { log: () => log, stop };
}

before(async () => {
  directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  const [ClientPort, LogPort] = await freePorts(2);
  servers = [{ Id: 0, Hostname: '127.0.0.1', ClientPort, LogPort }];
  configure('data');
  server = start();
});
after(async () => {
  await server.stop();
  rmSync(directory, { recursive: true });
});

test(
  'an argument in Windows-1252 is refused, but a typed U+FFFD is not',
  { skip: process.platform !== 'linux' },
  () => {
    const { code, output } = sh(`$K put "$(printf 'M\\374ller')" v`);
    assert.equal(code, 2);
    assert.match(output, /argument 2 is not valid UTF-8/);
    assert.equal(sh('$K put \ufffd v').code, 0);
  },
);

test('the shell reads a script in UTF-16, and stops at a line in Windows-1252', () => {
  const script = "# Don't stop here.\r\nput Müller Köln\r\nget Müller\r\n";
  assert.match(sh('$K shell', Buffer.from(`\ufeff${script}`, 'utf16le')).output, /^OK \d+\nKöln\n/);
  assert.match(sh('$K shell', Buffer.from(script, 'latin1')).output, /standard input:2: invalid UTF-8/);
});

test('values and messages are escaped on a terminal, and not in a pipe', { skip: !hasScript }, () => {
  const value = '\x1b[31m\x1b]0;title\x07';
  assert.equal(
    sh('$K put escapes - >/dev/null 2>&1; $K get escapes 2>/dev/null', Buffer.from(value)).output,
    value,
  );
  const { output } = sh(`script -qec '$K get escapes; $K range esc; $K load "$($K get escapes)"' /dev/null`);
  assert.equal(output.split('\\x1b[31m\\x1b]0;title\\x07').length - 1, 3, output);
  assert.ok(output.includes('\x1b[36mescapes'), 'the colours of the command are not escaped');
});

test('a doubtful configuration starts a server only on its data', async () => {
  assert.equal(sh('$K put kept v').code, 0);
  await server.stop();
  configure('~');
  const { code, output } = sh('$K server 0');
  assert.equal(code, 2);
  assert.match(output, /config\.json: path: the path "~" starts with ~/);
  renameSync(join(directory, 'data'), join(directory, '~'));
  server = start();
  assert.equal(sh('$K get kept 2>/dev/null').output, 'v');
  await until('the warning', async () => /starts with ~.*starts because it has data/.test(server.log()));
});

test('a password is stored as saved, and found despite stray blanks', () => {
  assert.equal(sh('$K user add ada --role admin', Buffer.from('\ufeffgröße\r\n\r\n', 'utf16le')).code, 0);
  assert.match(
    sh('$K user add bob', Buffer.from('größe\n', 'latin1')).output,
    /standard input:1: invalid UTF-8/,
  );
  const login = 'export KVRAFT_USER="ada " KVRAFT_PASSWORD=" größe\r";';
  const { code, output } = sh(`${login} $K auth on && $K get kept`);
  assert.equal(code, 0, output);
});
