import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { savedForms, unsupportedForms } from '#test/support/common/input/saved-forms.js';
import { silentLogger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { Authority } from '#test/support/common/tls/authority.js';
import { KeyFiles, type Keys } from './key-files.ts';

test('every way of saving a PEM file gives the same blocks, or an error with the cause', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const { ca, cert, key } = await (await Authority.create(directory)).issue('server');
  const blocks = [cert, ca, key].map((file) => readFileSync(file, 'utf8').replaceAll('\r', '').trim());
  const text = `${blocks.join('\n')}\n`;
  const open = (bytes: Buffer): Keys => {
    writeFileSync(cert, bytes);
    return new KeyFiles({ ca: cert, cert, key: cert }, nodeClock, silentLogger).current();
  };
  const forms: [string, Buffer][] = [
    ...savedForms(text),
    ['concatenated without line breaks', Buffer.from(blocks.join(''))],
    ['on one line', Buffer.from(text.replaceAll('\n', ' '))],
    ['a comment in Windows-1252', Buffer.from(`# Zürich\n${text}`, 'latin1')],
  ];
  for (const [form, bytes] of forms) {
    const lines = String(open(bytes).pems.ca).split(/[\r\n]/);
    assert.deepEqual(
      lines.filter((line) => /^\s*[^#\s]/.test(line)),
      blocks.join('\n').split('\n'),
      form,
    );
  }
  const refused: [RegExp, Buffer][] = [
    ...unsupportedForms(text),
    [/binary \(DER/, new X509Certificate(text).raw],
    [/line breaks are written as \\n/, Buffer.from(text.replaceAll('\n', '\\n'))],
  ];
  for (const [message, bytes] of refused)
    assert.throws(() => open(bytes), { code: 'INVALID_CONFIG', message });
});

test('the validities are those of the certificate and of its issuer among the CAs', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const files = await (await Authority.create(directory)).issue('server');
  const validity = (file: 'cert' | 'ca'): object => {
    const { validFrom, validTo } = new X509Certificate(readFileSync(files[file]));
    return { file, validFromMs: Date.parse(validFrom), validToMs: Date.parse(validTo) };
  };
  const validities = (ca: string): unknown =>
    new KeyFiles({ ...files, ca }, nodeClock, silentLogger).current().validities;
  assert.deepEqual(validities(files.ca), [validity('cert'), validity('ca')]);
  assert.deepEqual(validities(files.cert), [validity('cert')]);
});

test('replaced files also apply to the other readers of the same files, unless they are invalid', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const authority = await Authority.create(directory);
  const [first, second] = [await authority.issue('first'), await authority.issue('second')];
  let nowMs = 0;
  const clock = { ...nodeClock, monotonicMs: () => nowMs, wallMs: () => nodeClock.wallMs() };
  const open = (): KeyFiles => new KeyFiles(first, clock, silentLogger);
  const [port, outgoing] = [open(), open()];
  const subjects = (): string => {
    nowMs += 1_000;
    return [port, outgoing, open()].map((files) => files.current().certificate?.subject).join();
  };
  assert.throws(() => port.replace({ cert: second.cert }, directory), { code: 'INVALID_CONFIG' });
  assert.equal(subjects(), 'CN=first,CN=first,CN=first');
  const given = { cert: 'second.pem', key: second.key };
  port.replace(given, directory);
  assert.equal(subjects(), 'CN=second,CN=second,CN=second');
  // A restart within the process opens the configured files again.
  assert.deepEqual(open().replacedFiles, given);
  const withoutCa = new KeyFiles({ cert: first.cert, key: first.key }, clock, silentLogger);
  assert.throws(() => withoutCa.replace({ ca: first.ca }, directory), /CA file is not configured/);
});
