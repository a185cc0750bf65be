/** What the image's server refuses to do. None of these commands gets as far as opening a port. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { kvraftIn } from '../../support/command.ts';

const servers = [0, 1, 2].map((Id) => ({ Id, Hostname: `kv-${Id}.invalid`, ClientPort: 1, LogPort: 2 }));
const SINGLE = { 'volume/single-server/config.json': '', 'volume/server-0/identity.json': '' };

interface Case {
  readonly command?: string;
  readonly env?: Record<string, string>;
  readonly files?: Record<string, string>;
  readonly message: RegExp;
}

const cases: Record<string, Case> = {
  'a missing KVRAFT_CONFIG': { env: { KVRAFT_CONFIG: 'etc/config.json' }, message: /ENOENT/ },
  'a missing --config': { command: 'server --config etc/config.json', message: /ENOENT/ },
  'a mounted directory without the file': { files: { 'etc/ca.pem': '' }, message: /ENOENT/ },
  'a server ID': { command: 'server 0', message: /ENOENT/ },
  '--rebuild': { command: 'server --rebuild', files: SINGLE, message: /ENOENT/ },
  KVRAFT_ID: { env: { KVRAFT_ID: '0' }, message: /but KVRAFT_ID is set/ },
  'a cluster secret': { env: { KVRAFT_CLUSTER_SECRET_FILE: 'secret' }, message: /SECRET_FILE is set/ },
  "a member's data": { files: { 'volume/server-2/identity.json': '' }, message: /server-2 belongs to/ },
  "a member's data, in dev": {
    command: 'dev',
    files: { 'volume/server-0/identity.json': '' },
    message: /server-0 belongs to/,
  },
  "a single server's data in a cluster": {
    command: 'server 0',
    files: { ...SINGLE, 'etc/config.json': JSON.stringify({ servers }) },
    message: /data of a single server/,
  },
  "a single server's data with --join": {
    command: 'server 1 --join localhost:1',
    files: SINGLE,
    message: /data of a single server/,
  },
  'a user without a password': { command: 'dev', env: { KVRAFT_USER: 'ada' }, message: /without a password/ },
  'a missing password file': { command: 'dev', env: { KVRAFT_PASSWORD_FILE: 'password' }, message: /ENOENT/ },
  'an empty password file': {
    command: 'dev',
    env: { KVRAFT_PASSWORD_FILE: 'password' },
    files: { password: '\n' },
    message: /must contain a password/,
  },
  'two passwords': {
    command: 'dev',
    env: { KVRAFT_PASSWORD: 'a', KVRAFT_PASSWORD_FILE: 'b' },
    message: /conflicts/,
  },
};

for (const [name, { command = 'server', env, files = {}, message }] of Object.entries(cases))
  test(`the image refuses ${name}`, async (t) => {
    const cwd = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
    t.after(() => rmSync(cwd, { recursive: true }));
    mkdirSync(join(cwd, 'volume'));
    for (const [file, text] of Object.entries(files)) {
      mkdirSync(dirname(join(cwd, file)), { recursive: true });
      writeFileSync(join(cwd, file), text);
    }
    const contents = (): string[] => readdirSync(join(cwd, 'volume'), { recursive: true, encoding: 'utf8' });
    const before = contents();
    const image = {
      KVRAFT_IMAGE_CONFIG: 'etc/config.json',
      KVRAFT_PATH: join(cwd, 'volume'),
      KVRAFT_BIND: 'localhost',
    };
    const { code, stderr } = await kvraftIn({ cwd, env: { ...image, ...env } }, ...command.split(' '));
    assert.match(stderr, message);
    assert.equal(code, 2);
    assert.deepEqual(contents(), before);
  });
