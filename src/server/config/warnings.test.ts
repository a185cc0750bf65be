import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { savedForms, unsupportedForms } from '#test/support/common/input/saved-forms.js';
import { silentLogger } from '../../base/logger.ts';
import { checkConfigWarnings } from './warnings.ts';
import type { Environment } from './fields.ts';
import { readConfig, type ClusterConfig } from './config.ts';

let directory: string;
before(() => void (directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'))));
after(() => rmSync(directory, { recursive: true }));

function read(content: string | Buffer, environment: Environment = {}): ClusterConfig {
  const file = join(directory, 'config.json');
  writeFileSync(file, content);
  return readConfig(file, { environment });
}

const configWith = (settings: string): string =>
  `{\n"servers": [{"Id": 0, "ClientPort": 1, "LogPort": 2}],\n${settings}\n}\n`;

test('every way of saving a configuration gives the same settings, or an error with the cause', () => {
  const text = configWith('// Für alle\n"auditLog": {"file": "audit.log", "reads": [" gehälter/ "]},');
  const expected = read(text);
  assert.deepEqual(expected.warnings, []);
  assert.deepEqual(expected.audit?.reads, [Buffer.from(' gehälter/ ').toString('latin1')]);
  for (const [form, bytes] of savedForms(text)) assert.deepEqual(read(bytes), expected, form);
  for (const [message, bytes] of unsupportedForms(text))
    assert.throws(() => read(bytes), { code: 'INVALID_CONFIG', message });
  assert.deepEqual(
    read(Buffer.from(configWith('// Für alle'), 'latin1')).warnings,
    [],
    'a comment can have any encoding',
  );
});

test('an error names the line and the cause', () => {
  const cases: [string, RegExp][] = [
    ["'path': 'a'", /line 3, column 1: .*straight double quotes/],
    ['“path”: “a”', /line 3, column 1: .*straight double quotes/],
    ['"deadPings": NaN', /line 3, column 14: invalid JSON: unexpected "NaN"/],
    ['# comment', /line 3, column 1: .*a comment starts with \/\//],
    ['"path":\u00a0"a"', /line 3, column 8: .*invisible character U\+00A0/],
    ['"path": "C:\\data"', /line 3, column 9: .*write a backslash as \\\\/],
    ['"path": "a" "bind": "b"', /line 3, column 13: invalid JSON: comma expected/],
    ['"tls": {', /the file ends too early/],
    ['"Pth": "a"', /line 3: Pth: unknown setting/],
    ['"monitors": [\n{"Id": -1}]', /line 4: monitors\[0\]\.Id: must be between/],
  ];
  for (const [settings, message] of cases)
    assert.throws(() => read(configWith(settings)), { code: 'INVALID_CONFIG', message });
});

test('blanks around variables are ignored', () => {
  const variables = {
    KVRAFT_PATH: '/state',
    KVRAFT_BIND: '::1',
    KVRAFT_KEY_BYTES_MAX: '300',
    KVRAFT_PUBLIC_METRICS: 'True',
    KVRAFT_FOUNDING: 'all',
    KVRAFT_REQUEST_TIMEOUT_MS: '2s',
    KVRAFT_HTTP_HOSTS: 'a,b',
    KVRAFT_REDIS_MASTER_NAME: 'main',
    KVRAFT_CLUSTER_SECRET_FILE: 'secret',
    KVRAFT_TLS_CERT: '',
    KVRAFT_ENGINE: '',
  };
  const expected = read(configWith(''), variables);
  for (const [before, after] of [
    ['', '\r'],
    [' ', ' '],
    ['\ufeff', '\n'],
    ['\u200b', '\u00a0'],
  ]) {
    const padded = Object.entries(variables).map(
      ([name, text]) => [name, `${before}${text}${after}`] as const,
    );
    assert.deepEqual(read(configWith(''), Object.fromEntries(padded)), expected);
  }
});

test('doubtful settings are reported, and keep the meaning that they have in releases 1 and 2', () => {
  mkdirSync(join(directory, 'old\r'));
  const paths: [string, string, RegExp][] = [
    [
      '"path": "one",\n"path": "two"',
      'two',
      /line 4: path: duplicate setting, which overrides the one on line 3/,
    ],
    ['"path": "~/kv"', '~/kv', /line 3: path: the path "~\/kv" starts with ~/],
    ['"path": "$HOME/kv"', '$HOME/kv', /contains a variable/],
    ['"path": "a\\temp"', 'a\temp', /contains a control character/],
    ['"path": "old\\r"', 'old\r', /ends with whitespace/],
    ['"path": "b\xfcro"', 'b\ufffdro', /line 3: path: is not valid UTF-8/],
  ];
  for (const [settings, expected, warning] of paths) {
    const { path, warnings } = read(Buffer.from(configWith(settings), 'latin1'));
    assert.equal(path, join(directory, expected));
    assert.match(warnings.join(), warning);
  }
  const others: [string, Environment, RegExp][] = [
    ['"auditLog": {"file": "a", "file": "b"}', {}, /auditLog\.file: duplicate setting/],
    ['"auditLog": {"file": "a", "reads": ["geh\xe4lter/"]}', {}, /auditLog\.reads: is not valid UTF-8/],
    [
      '"auditLog": {"file": "a"}',
      { KVRAFT_AUDIT_LOG_READS: '"a/,b/"' },
      /^KVRAFT_AUDIT_LOG_READS: includes its quotes/,
    ],
    ['', { KVRAFT_PATH: '"/state"' }, /^KVRAFT_PATH: .* includes its quotes/],
    ['', { KVRAFT_TLS_CLIENT_CERT_AUTH: 'true' }, /^KVRAFT_TLS_CLIENT_CERT_AUTH: has no effect without/],
    ['', { KVRAFT_AUDIT_LOG_WRITES: 'a/' }, /^KVRAFT_AUDIT_LOG_WRITES: has no effect without/],
    ['"clusterSecretRequired": true', {}, /clusterSecretRequired: has no effect without/],
    ['"clusterSecretRequired": false', { KVRAFT_TLS_CLIENT_CERT_AUTH: 'false' }, /^$/],
    ['"path": "~/kv"', { KVRAFT_PATH: '/state' }, /^$/],
  ];
  for (const [settings, environment, warning] of others)
    assert.match(read(Buffer.from(configWith(settings), 'latin1'), environment).warnings.join(), warning);
});

test('an audit prefix with combining accents is kept, with a warning', () => {
  const config = read(configWith('"auditLog": {"file": "a", "writes": ["\u00e4/", "a\u0308/"]}'));
  const warnings: string[] = [];
  checkConfigWarnings(config, directory, {
    ...silentLogger,
    warn: (_: object, text: string) => void warnings.push(text),
  });
  assert.match(warnings.join('\n'), /^auditLog: the prefix "a\u0308\/" has combining accents.*$/);
});
