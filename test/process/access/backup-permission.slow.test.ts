/** The backup permission from end to end. The policy matrix checks that it allows nothing else. */
import assert from 'node:assert/strict';
import { createReadStream, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { BackupFile } from '#dist/backup/reader.js';
import { connect } from '#dist/client/index.js';
import { kvraftIn } from '../../support/command.ts';
import { grpc } from '../../support/policy/etcd.ts';
import { http } from '../../support/policy/http.ts';
import { rpc } from '../../support/policy/rpc.ts';
import { PolicyServer, setPassword } from '../../support/policy/server.ts';

test('the backup permission', async (t) => {
  await using server = await PolicyServer.start();
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'backup.kvb');
  const servers = `127.0.0.1:${server.ports.ClientPort}`;
  const run = (token: string, ...args: string[]) =>
    kvraftIn({ env: { KVRAFT_TOKEN: token } }, ...args, '--servers', servers);
  const { secret } = server.login;
  await using admin = await connect({ servers, token: secret });
  const isGranted = async (role: string) =>
    (await admin.access.list()).roles.find(({ name }) => name === role)?.backup;
  const lastBackupAt = async (): Promise<number> => {
    using web = await http.connect(server.ports, server.login);
    return (JSON.parse((await web.exchange('GET', '/status')).body) as { lastBackupAt: number }).lastBackupAt;
  };
  await run(secret, 'role', 'set', 'saver', '--backup');
  await admin.access.setUser('saver', { roles: ['saver'] });
  await server.root.change(setPassword('root', 'password of root'));
  const { token } = await admin.access.createToken('saver');

  await t.test('is listed and audited', async () => {
    assert.match((await run(token, 'role', 'list')).stdout, /backup\nsaver +- +- +- +yes/);
    assert.match((await run(token, 'role', 'list', '--json')).stdout, /"backup":true/);
    assert.match(JSON.stringify(await server.audit()), /"backup":true/);
  });

  await t.test('is set over HTTP, and survives a grant through etcd', async () => {
    using web = await http.connect(server.ports, server.login);
    using etcd = await grpc.connect(server.ports, server.login);
    await web.exchange('POST', '/v1/access', { op: 'set-role', role: 'other', backup: true });
    assert.match((await web.exchange('GET', '/v1/access')).body, /"other"[^}]*"backup":true/);
    const granted = await etcd.call('RoleGrantPermission', {
      name: 'other',
      perm: { key: Buffer.from('k') },
    });
    assert.deepEqual([granted.verdict, await isGranted('other')], ['ok', true]);
    await web.exchange('POST', '/v1/access', { op: 'set-role', role: 'other', backup: false });
    assert.equal(await isGranted('other'), undefined);
    await assert.rejects(admin.access.setRole('other', { backup: 'no' as never }), {
      code: 'INVALID_ARGUMENT',
    });
  });

  await t.test('can be combined with denied commands, which also survive a grant through etcd', async () => {
    await run(secret, 'role', 'set', 'other', '--backup', '--deny', 'FLUSHALL', '--deny', 'keys');
    using etcd = await grpc.connect(server.ports, server.login);
    await etcd.call('RoleGrantPermission', { name: 'other', perm: { key: Buffer.from('k') } });
    assert.match((await run(secret, 'role', 'list')).stdout, /^other .* yes +flushall keys$/m);
    assert.match(JSON.stringify(await server.audit()), /"deny":\["flushall","keys"\]/);
  });

  await t.test('takes a backup and records its time, but never one in the future', async () => {
    const beganMs = Date.now();
    const { code, stderr } = await run(token, 'backup', '--quiet', file);
    assert.deepEqual([code, stderr], [0, '']);
    assert.ok((await lastBackupAt()) >= beganMs);
    using connection = await rpc.connect(server.ports, { user: 'saver', secret: token });
    assert.equal((await connection.send({ type: 'backup-taken', takenAtMs: 2 * beganMs })).verdict, 'ok');
    assert.ok((await lastBackupAt()) <= Date.now());
    assert.match((await run(token, 'restore', file, '--dry-run')).stderr, /requires an administrator/);
  });

  await t.test('reveals only hashes, which are no credentials', async () => {
    let text = '';
    for await (const { bytes } of (await BackupFile.open(createReadStream(file), file)).blocks())
      text += Buffer.from(bytes).toString('latin1');
    for (const hidden of [secret.slice(-43), 'password of root']) assert.ok(!text.includes(hidden));
    const [, password = '', id, hash = ''] =
      /"admin".*?"hash":"(.+?)".*?"tokens":\{"(\w+)":\{"hash":"(.+?)"/.exec(text) ?? assert.fail(text);
    const hashAsToken = `kvraft_${id}_${Buffer.from(hash, 'base64').toString('base64url')}`;
    for (const credentials of [{ user: 'root', password }, { token: hashAsToken }])
      await assert.rejects(connect({ servers, ...credentials }), { code: 'UNAUTHENTICATED' });
  });

  await t.test('can be revoked', async () => {
    await admin.access.setRole('saver', { read: [''] });
    assert.match(
      (await run(token, 'backup', file)).stderr,
      /requires an administrator or the backup permission/,
    );
  });
});
