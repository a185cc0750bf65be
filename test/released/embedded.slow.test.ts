import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { createServer } from 'kvraft';
import { freePorts } from '../support/ports.ts';
import { root } from '../support/root.ts';
import { unpack } from './stored/archive.ts';

const patience = { timeout: 60_000, connectTimeout: 60_000 };

for (const release of [3, 5])
  test(`embedded servers migrate the data of release ${release}`, async () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'kvraft-released-'));
    unpack(
      join(root, 'test', 'released', String(release), 'stored', 'cluster-of-three.tar.br'),
      directory.path,
    );
    const ports = await freePorts(6);
    const servers = [0, 1, 2].map((Id) => ({
      Id,
      Hostname: '127.0.0.1',
      ClientPort: ports[Id] ?? 0,
      LogPort: ports[3 + Id] ?? 0,
    }));
    const start = (id: number) => createServer({ id, config: { servers }, dataDir: directory.path });
    await using first = await start(0);
    await using second = await start(1);

    // The requests wait for the migration.
    const db = await first.client(patience);
    const textOf = async (key: string) => Buffer.from((await db.get(key))?.value ?? []).toString();
    assert.equal(await textOf('appended'), 'first, second');
    assert.equal(await textOf('plain'), 'in the log alone');
    await db.put('plain', 'after the migration');
    assert.equal(await textOf('plain'), 'after the migration');
    const other = await second.client(patience);
    assert.equal((await other.get('appended'))?.version, 12);
    assert.equal((await first.status()).release, 6);
  });
