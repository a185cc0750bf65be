import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { silentLogger } from '../../base/logger.ts';
import type { WitnessReport } from '../../replication/replica/members/witnesses.ts';
import { openWitnessStore } from './witness-store.ts';
import { Witness, type WitnessState } from './witness.ts';

let lastId = 0;
const newId = (): string => String(++lastId);

/** Returns the last report to a member that claims epoch 1. */
async function claim(witness: Witness, member: number): Promise<WitnessReport | undefined> {
  const reports: WitnessReport[] = [];
  await witness.visit('shop', async (report) => {
    reports.push(report);
    const fields = { isLeader: false, isAbleVoter: true, voters: 2, isSupported: true, witnesses: null };
    return { clusterId: 'shop', claim: { member, firstEpoch: 1, lastEpoch: 1 }, ...fields };
  });
  return reports.at(-1);
}

test('a witness keeps its id only with its grants', async () => {
  const store = {
    saved: null as WitnessState | null,
    save: (state: WitnessState) => Boolean((store.saved = state)),
  };
  const first = await claim(new Witness(store, newId), 0);
  assert.deepEqual(first?.grant, { member: 0, epoch: 1 });
  assert.deepEqual(await claim(new Witness(store, newId), 1), first);
  assert.notEqual((await claim(new Witness(null, newId), 1))?.id, first.id);
});

test('a witness that cannot store a grant continues under an id that it never stores', async () => {
  const written: string[] = [];
  const save = ({ id, grants }: WitnessState): boolean => (written.push(id), grants.length === 0);
  const witness = new Witness({ saved: null, save }, newId);
  assert.equal((await claim(witness, 0))?.grant, null);
  const report = await claim(witness, 0);
  assert.deepEqual(report?.grant, { member: 0, epoch: 1 });
  assert.ok(!written.includes(report.id));
});

test('a directory that is in use, copied or damaged gives no id', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(root, { recursive: true }));
  const open = (name: string) => openWitnessStore(join(root, name), silentLogger);
  assert.ok((await open('own'))?.save({ id: 'a', grants: [] }));
  assert.equal(await open('own'), null);
  for (const name of ['copy', 'damaged'])
    cpSync(join(root, 'own/grants.json'), join(root, name, 'grants.json'));
  writeFileSync(join(root, 'damaged/grants.json'), '{"id":');
  for (const name of ['copy', 'damaged']) assert.equal((await open(name))?.saved, null);
});
