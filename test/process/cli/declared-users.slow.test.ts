import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '#dist/base/logger.js';
import { DeclaredUsers } from '#dist/operations/serve/declared-users.js';
import { connectAsOwner } from '#dist/operations/serve/owner-client.js';
import { parseConfig } from '#dist/server/config/config.js';
import { startServer } from '#dist/server/runtime/start-server.js';
import { freePorts } from '../../support/ports.ts';

const TIMEOUT_MS = 60_000;

test('declared users follow their files, and unchanged ones keep their logins', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  const [ClientPort, LogPort] = await freePorts(2);
  const servers = [{ Id: 0, Hostname: '127.0.0.1', ClientPort, LogPort }];
  const config = parseConfig(JSON.stringify({ servers }), join(directory, 'config.json'));
  const logger = silentLogger;
  const server = await startServer({ config, serverId: 0, logger, rebuild: false, onFatal: assert.ifError });
  const owner = await connectAsOwner(server, TIMEOUT_MS);
  context.after(async () => {
    await owner.close();
    await server.stop();
    rmSync(directory, { recursive: true });
  });
  const write = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text);
    return join(directory, name);
  };
  const users = [
    { name: 'admin', roles: ['admin'], passwordFile: write('admin', 'first secret\n') },
    { name: 'late', roles: [], passwordFile: join(directory, 'late') },
    { name: 'worker', roles: ['shop'] },
  ];
  const declare = (required: boolean, prefix: string, backup?: true): string =>
    write(
      'users.json',
      JSON.stringify({ required, users, roles: [{ name: 'shop', read: [], write: [prefix], backup }] }),
    );
  const declared = new DeclaredUsers(declare(true, 'a/'), logger);
  const state = async () => {
    const { isOn, users, roles } = await owner.access.list();
    return [isOn, users.map(({ name }) => name).join(), roles.find(({ name }) => name === 'shop')?.write];
  };
  await owner.access.setUser('other', {});
  assert.equal(declared.isRequired, true);

  await assert.rejects(declared.update(server), /^[^;]*user late: ENOENT[^;]*$/);
  assert.deepEqual(
    await state(),
    [true, 'admin,other,worker', ['a/']],
    'a missing password stops nothing else',
  );
  await using admin = await connectAsOwner(server, TIMEOUT_MS, { user: 'admin', password: 'first secret' });

  write('late', 'on time');
  declare(true, 'b/');
  await declared.update(server);
  assert.deepEqual(await state(), [true, 'admin,late,other,worker', ['b/']]);
  const { lastApplied } = server.status();
  await new DeclaredUsers(join(directory, 'users.json'), logger).update(server);
  assert.equal(server.status().lastApplied, lastApplied, 'the next leader writes nothing');
  await admin.put('key', 'value');

  write('admin', 'second secret');
  await declared.update(server);
  await assert.rejects(admin.put('key', 'value'), { code: 'UNAUTHENTICATED' });

  for (const backup of [true, undefined] as const) {
    declare(true, 'b/', backup);
    await declared.update(server);
    assert.equal((await owner.access.list()).roles.find(({ name }) => name === 'shop')?.backup, backup);
  }

  declare(false, 'b/');
  assert.equal(declared.isRequired, false);
  await declared.update(server);
  assert.equal((await owner.access.list()).isOn, false);
});
