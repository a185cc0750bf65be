import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { OWN_ESCAPE, printable } from './terminal.ts';

const terminal = { isTTY: true };

test('control characters are escaped on a terminal, and unchanged in a pipe', () => {
  const cases: [string | Buffer, string][] = [
    ['\x1b[31m\x1b]52;c;aGk=\x07', '\\x1b[31m\\x1b]52;c;aGk=\\x07'],
    [Buffer.from('ä\\\tb\r\nc\rd\x9b\u202e\n'), 'ä\\\tb\r\nc\\rd\\u009b\\u202e\n'],
    [Buffer.from('a\xff\x9b\x1b\n', 'latin1'), 'a\\xff\\x9b\\x1b\n'],
    [`${OWN_ESCAPE}[1m\x1b[1m${OWN_ESCAPE}[2J`, `\x1b[1m\\x1b[1m${OWN_ESCAPE}[2J`],
  ];
  for (const [output, escaped] of cases) {
    assert.equal(printable(terminal, output), escaped);
    assert.equal(printable({}, output), output);
  }
});

test('messages and logs are escaped in a pipe too, but data is not', () => {
  const script = `
    const { escapeConsole } = await import('${new URL('terminal.js', import.meta.url).href}');
    const { createLogger } = await import('${new URL('logger.js', import.meta.url).href}');
    const key = 'a\\x9b31m';
    escapeConsole();
    console.log(key);
    console.error(key);
    (await createLogger({ level: 'info' })).info({ key }, 'logged');`;
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script], {
    encoding: 'utf8',
  });
  assert.equal(stdout, 'a\x9b31m\n');
  assert.match(stderr, /^a\\u009b31m\n\{.*"key":"a\\u009b31m"/);
});

test('JSON keeps its meaning on a terminal', () => {
  const text = String.fromCharCode(...Array.from({ length: 0x2100 }, (_, code) => code));
  const printed = printable(terminal, JSON.stringify(text));
  assert.doesNotMatch(printed, /\p{Cc}/u);
  assert.equal(JSON.parse(printed), text);
});
