import assert from 'node:assert/strict';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { savedForms } from '#test/support/common/input/saved-forms.js';
import type { Logger } from '../../base/logger.ts';
import { secretKey } from '../../replication/net/cluster-secret.ts';
import { ManualClock } from '#test/support/replication/net/transport.js';
import { openSecret } from './cluster-secret.ts';
import type { SecretConfig } from '../config/secret.ts';
import { parseConfig } from '../config/config.ts';

const OLD = 'an old secret that has thirty-two characters'.replaceAll(' ', '-');
const NEW = 'a new secret that has thirty-two characters'.replaceAll(' ', '-');

function directory(t: TestContext): string {
  const path = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(path, { recursive: true }));
  return path;
}

const parsed = (fields: object, file = '/etc/kvraft/config.json', environment = {}): SecretConfig | null =>
  parseConfig(JSON.stringify({ servers: [{ Id: 0, ClientPort: 1, LogPort: 2 }], ...fields }), file, {
    environment,
  }).secret;

function memoryLogger(): { logger: Logger; lines: string[] } {
  const lines: string[] = [];
  const write = (_: object, text: string): void => void lines.push(text);
  return { logger: { debug: () => undefined, info: write, warn: write, error: write }, lines };
}

test('the cluster secret can come from a file, the configuration or the environment', () => {
  assert.equal(parsed({}), null);
  const fromFile = parsed({ clusterSecretFile: 'cluster-secret' });
  assert.deepEqual([fromFile?.file, fromFile?.isRequired], ['/etc/kvraft/cluster-secret', true]);
  const fromText = parsed({ clusterSecret: OLD, clusterSecretRequired: false });
  assert.deepEqual([fromText?.text, fromText?.isRequired], [OLD, false]);
  assert.equal(parsed({}, undefined, { KVRAFT_CLUSTER_SECRET: NEW })?.text, NEW);
  const { file } = parsed({}, undefined, { KVRAFT_CLUSTER_SECRET_FILE: '/run/secrets/kvraft' }) ?? {};
  assert.equal(file, '/run/secrets/kvraft');
  assert.throws(
    () => parsed({ clusterSecret: OLD, clusterSecretFile: 'a' }),
    /conflicts with clusterSecret: set only one/,
  );
});

test('an invalid secret is rejected without appearing in the error', (t) => {
  const file = join(directory(t), 'secret');
  const refused = (text: string, message: RegExp): void => {
    writeFileSync(file, text);
    for (const fields of [
      { clusterSecretFile: file },
      ...(text.trim() === '' ? [] : [{ clusterSecret: text }]),
    ])
      assert.throws(
        () => openSecret(parsed(fields)),
        (error: Error) =>
          message.test(error.message) && (text.trim() === '' || !error.message.includes(text.trim())),
      );
  };
  refused('\n', /contains no secret: generate one with: openssl rand -base64 32/);
  refused('letmein', /must have at least 32 characters/);
  refused(`${OLD} letmein`, /must have at least 32 characters/);
  refused(`${OLD} `.repeat(9), /contains 9 secrets/);
  rmSync(file);
  assert.throws(() => openSecret(parsed({ clusterSecretFile: file })), /clusterSecretFile: .*ENOENT/);
});

test('the secret file is reloaded at run time, and invalid contents are ignored', (t) => {
  const file = join(directory(t), 'secret');
  const { logger, lines } = memoryLogger();
  const clock = new ManualClock();
  const namesOf = (...texts: string[]): string[] => texts.map((text) => secretKey(text).name);
  writeFileSync(file, `${OLD}\n`, { mode: 0o600 });
  const secret = openSecret(parsed({ clusterSecretFile: file }), logger, clock);
  const names = (): string[] | undefined => {
    clock.advance(1_000);
    return secret?.current().map(({ name }) => name);
  };
  assert.deepEqual(names(), namesOf(OLD));
  writeFileSync(file, `${OLD}\r\n${NEW}\r\n`);
  assert.deepEqual(names(), namesOf(OLD, NEW));
  writeFileSync(file, '');
  assert.deepEqual([names(), names()], [namesOf(OLD, NEW), namesOf(OLD, NEW)]);
  writeFileSync(file, NEW);
  assert.deepEqual(names(), namesOf(NEW));
  assert.equal(lines.length, 3);
  assert.match(
    lines[1] ?? '',
    /keeping the previous cluster secret because its file is invalid: .* contains no secret/,
  );
});

test('a world-readable secret file causes a warning', (t) => {
  const file = join(directory(t), 'secret');
  const { logger, lines } = memoryLogger();
  writeFileSync(file, OLD);
  for (const mode of [0o600, 0o640, 0o644]) {
    chmodSync(file, mode);
    openSecret(parsed({ clusterSecretFile: file }), logger);
  }
  assert.equal(lines.length, 1);
  assert.match(lines[0] ?? '', /is readable by all users of this machine: run chmod 600 /);
});

function namesIn(file: string, bytes: Buffer, logger?: Logger): string[] {
  writeFileSync(file, bytes, { mode: 0o600 });
  const keys = openSecret(parsed({ clusterSecretFile: file }), logger)?.current() ?? [];
  return keys.map(({ name }) => name);
}

test('every way of saving a secret file gives the same secrets', (t) => {
  const file = join(directory(t), 'secret');
  for (const [form, bytes] of savedForms(`${OLD}\n${NEW}\n`))
    assert.deepEqual(namesIn(file, bytes).slice(0, 2), [secretKey(OLD).name, secretKey(NEW).name], form);
  assert.throws(
    () => namesIn(file, Buffer.from(`${OLD}\n# a comment`)),
    /line 2: .*comments are not allowed/,
  );
  assert.throws(() => namesIn(file, Buffer.from(`${OLD}\r\n`, 'utf16le')), {
    code: 'INVALID_CONFIG',
    message: /UTF-16 without/,
  });
});

test('a secret file that releases 1 and 2 misread still matches their secret', (t) => {
  const file = join(directory(t), 'secret');
  const { logger, lines } = memoryLogger();
  const [marked, latin1] = [Buffer.from(`\ufeff${OLD}`, 'utf16le'), Buffer.from(`${OLD}ä`, 'latin1')];
  assert.deepEqual(namesIn(file, marked, logger), [secretKey(OLD).name, secretKey(marked.toString()).name]);
  assert.deepEqual(namesIn(file, latin1, logger), [secretKey(latin1.toString()).name]);
  assert.match(lines.join('\n'), /^.*secret:1: invalid UTF-8.*rotate it$/);
});
