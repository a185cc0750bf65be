import assert from 'node:assert/strict';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { after, test } from 'node:test';
import { createPrng } from '../../../base/prng.ts';
import { needFor } from '../../../common/releases.ts';
import { memberId } from '../../raft/types.ts';
import { nodeVfs } from '../../../storage/wal/node-vfs.ts';
import { Identity } from './identity.ts';

const root = fs.mkdtempSync(path.join(os.tmpdir(), 'kvraft-identity-'));
after(() => fs.rmSync(root, { recursive: true, force: true }));

let directories = 0;
const newDirectory = (): string => path.join(root, String(directories++));
const open = (directory: string): Identity =>
  Identity.open(nodeVfs, directory, { serverId: 1, foundingServers: [0, 1, 2], prng: createPrng(7) });

function written(): { readonly file: string; readonly directory: string; readonly text: string } {
  const directory = newDirectory();
  const identity = open(directory);
  identity.joinCluster('0123456789abcdef');
  identity.pin(memberId(2, 0), 'fedcba9876543210');
  identity.pin(memberId(0, 1), '0000000000000001');
  const file = path.join(directory, 'identity.json');
  return { file, directory, text: fs.readFileSync(file, 'utf8') };
}

test('the cluster id and the pins survive reopening the data directory', () => {
  const { directory } = written();
  const identity = open(directory);
  assert.equal(identity.clusterId, '0123456789abcdef');
  assert.equal(identity.pinOf(memberId(2, 0)), 'fedcba9876543210');
  assert.equal(identity.pinOf(memberId(0, 1)), '0000000000000001');
});

test('a changed digit is reported as damage instead of being read as another identity', () => {
  const { file, directory, text } = written();
  for (const [from, to] of [
    ['"0123456789abcdef"', '"0123456789abcdee"'],
    ['"fedcba9876543210"', '"fedcba9876543211"'],
    ['"generation": 0', '"generation": 1'],
  ] as const) {
    assert.ok(text.includes(from));
    fs.writeFileSync(file, text.replace(from, to));
    assert.throws(() => open(directory), { code: 'STORE_DAMAGED', message: /identity\.json is damaged/ });
  }
});

test('an identity file from an early version, without a checksum, is accepted', () => {
  const { file, directory, text } = written();
  const { checksum, ...rest } = JSON.parse(text) as { checksum: number };
  assert.equal(typeof checksum, 'number');
  fs.writeFileSync(file, JSON.stringify(rest));
  assert.equal(open(directory).clusterId, '0123456789abcdef');
});

test('a change that could not be saved has no effect, so that the next attempt saves it', (t) => {
  const member = memberId(2, 0);
  const stateOf = (identity: Identity): unknown[] => {
    const { needs, heardOf, clusterId, logCreated, foundingServers } = identity;
    return [needs, heardOf, clusterId, logCreated, foundingServers, identity.pinOf(member)];
  };
  const changes: ((identity: Identity) => void)[] = [
    (identity) => identity.need(needFor(2)),
    (identity) => identity.pin(member, 'fedcba9876543210'),
    (identity) => identity.hearOf('0123456789abcdef'),
    (identity) => identity.joinCluster('0123456789abcdef'),
    (identity) => identity.markLogCreated('raft'),
    (identity) => identity.reconfigure([1, 2]),
  ];
  const rename = t.mock.method(nodeVfs, 'rename');
  for (const change of changes) {
    const directory = newDirectory();
    const identity = open(directory);
    const before = stateOf(identity);
    rename.mock.mockImplementationOnce(() => {
      throw new Error('the disk is full');
    });
    assert.throws(() => change(identity), /the disk is full/);
    assert.deepEqual(stateOf(identity), before);
    change(identity);
    assert.notDeepEqual(stateOf(identity), before);
    assert.deepEqual(stateOf(open(directory)), stateOf(identity));
  }
});
