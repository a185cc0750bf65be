import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { KvraftError } from '../../common/errors.ts';
import { savedForms, unsupportedForms } from '#test/support/common/input/saved-forms.js';
import { makeToken } from '../../common/token.ts';
import type { Credentials } from '../../client/index.ts';
import { tryLogin } from '../../common/input/credentials.ts';
import { findCredentials } from './credentials.ts';

let directory: string;
before(() => void (directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'))));
after(() => rmSync(directory, { recursive: true }));

function find(content: string | Buffer, server: string): Promise<Credentials | null> {
  const file = join(directory, 'credentials');
  writeFileSync(file, content, { mode: 0o600 });
  return findCredentials([server], { KVRAFT_CREDENTIALS: file });
}

/** Returns the passwords that are tried at a server that accepts only `right`. */
async function attempts(login: Credentials | null, right: string): Promise<string[]> {
  const tried: string[] = [];
  await tryLogin(login, async (each) => {
    tried.push(each !== null && 'password' in each ? each.password : '');
    if (tried.at(-1) !== right) throw new KvraftError('UNAUTHENTICATED', 'rejected');
  });
  return tried;
}

test('every way of saving a credentials file logs in, or gives an error with the cause', async () => {
  const [a, b] = [makeToken().text, makeToken().text];
  const text = `# Zugänge\nA:1    ${a}\nb:1\t${b}  # expires in May\n*      ada     größe  42\n`;
  for (const [form, bytes] of savedForms(text)) {
    assert.deepEqual(await find(bytes, 'a:1'), { token: a }, form);
    assert.deepEqual(await find(bytes, 'b:1'), { token: b }, form);
    assert.equal((await attempts(await find(bytes, 'c:1'), 'größe  42')).length, 2, form);
  }
  for (const [message, bytes] of unsupportedForms(text))
    await assert.rejects(find(bytes, 'a:1'), { code: 'INVALID_CONFIG', message });
  await assert.rejects(find('\nkvraft_a_b', 'a:1'), /credentials:2: expected "host:port token"/);
  await assert.rejects(find('ada secret', 'a:1'), /credentials:1: the line must start with a server address/);
  await assert.rejects(find('\x1b[32ma:1 ada secret', 'a:1'), /credentials:1: .*control character/);
  const doubtful: [Buffer, RegExp][] = [
    [Buffer.from(text, 'latin1'), /rejected \(the password is not valid UTF-8/],
    [Buffer.from('* ada "secret"'), /with the quotes/],
    [Buffer.from('* ada a\u00a0b'), /invisible character/],
    [Buffer.from('* a\u0308da b'), /combining accents/],
    [Buffer.from('* ada'), /a user needs a password/],
  ];
  for (const [bytes, message] of doubtful)
    await assert.rejects(attempts(await find(bytes, 'c:1'), 'secret'), { code: 'UNAUTHENTICATED', message });
});

test('a user whose name starts like a token can have a password that starts like a comment', async () => {
  assert.deepEqual(await find('* kvraft_ci_bot #1 pw', 'a:1'), { user: 'kvraft_ci_bot', password: '#1 pw' });
});

test('a password is tried as written first, and again only after a rejection', async () => {
  const login = { user: 'ada', password: ' pw \r' };
  assert.deepEqual(await attempts(login, ' pw \r'), [' pw \r']);
  assert.deepEqual(await attempts(login, 'pw '), [' pw \r', ' pw ', 'pw', 'pw ']);
  let calls = 0;
  await assert.rejects(
    tryLogin(login, () => Promise.reject(new KvraftError('TIMEOUT', `${++calls}`))),
    { code: 'TIMEOUT' },
  );
  assert.equal(calls, 1);
});
