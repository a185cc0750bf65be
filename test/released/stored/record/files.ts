import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'kvraft';
import { kvraft } from '../../../support/command.ts';
import { ProcessCluster } from '../../../support/processes.ts';
import { pack } from '../archive.ts';
import { describeEntries, describeHistories } from '../files.ts';
import { putAllKinds } from './cluster-of-three.ts';
import { saveJson } from './save.ts';

export async function recordExport(file: string): Promise<void> {
  await using cluster = await ProcessCluster.create(1);
  cluster.startAll();
  await cluster.leader();
  const servers = `127.0.0.1:${cluster.address(0).ClientPort}`;
  const client = await connect({ servers });
  await putAllKinds(client);
  await inFolder(file, async (folder) => {
    const { code, stderr } = await kvraft('export', join(folder, 'export.jsonl'), '--servers', servers);
    assert.equal(code, 0, stderr);
    await saveJson(file, { about: 'What `kvraft export` wrote.', entries: await describeEntries(client) });
  });
}

export const recordHistories = (file: string): Promise<void> =>
  inFolder(file, async (folder) => {
    const { code, stdout } = await kvraft('sim', '--seed', '1', '--steps', '60000', '--history', folder);
    assert.equal(code, 0, stdout);
    const about = 'Histories that `kvraft sim` wrote, and what `kvraft check` said of them.';
    await saveJson(file, { about, histories: describeHistories(folder) });
  });

/** Calls `write` with a temporary directory, and archives its contents. */
export async function inFolder(file: string, write: (folder: string) => Promise<void>): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'kvraft-record-'));
  try {
    await write(folder);
    pack(folder, `${file}.tar.br`);
  } finally {
    rmSync(folder, { recursive: true });
  }
}
