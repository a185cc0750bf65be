import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Stage } from '../scenarios/stage.ts';
import { PrimaryBackupStage } from './stage.ts';

type Image = ReadonlyMap<string, Uint8Array>;

const stages = {
  raft: () => new Stage(1, { servers: 1 }),
  'primary-backup': () => new PrimaryBackupStage(1, { servers: 1 }),
};

/** Returns the disk image of a server that has run the given engine. */
function imageBy(engine: keyof typeof stages): Image {
  const stage = stages[engine]();
  stage.startAll();
  const server = stage.leader();
  server.crash();
  return server.disk.image();
}

for (const [engine, other] of [
  ['raft', 'primary-backup'],
  ['primary-backup', 'raft'],
] as const) {
  test(`the ${other} engine rejects a ${engine} data directory and leaves it unchanged`, () => {
    const image = imageBy(engine);
    const stage = stages[other]();
    const disk = stage.servers[0]?.disk;
    disk?.load(image);
    assert.throws(() => stage.startAll(), new RegExp(`holds data of the ${engine} engine`));
    assert.deepEqual(disk?.image(), image);
  });
}
