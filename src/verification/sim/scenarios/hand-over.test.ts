import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultReplicaOptions as replica } from '../../../replication/replica/options.ts';
import { PrimaryBackupStage } from '../primary-backup/stage.ts';
import { Stage } from './stage.ts';

const engines = {
  raft: () => new Stage(1, { servers: 3, replica }),
  'primary-backup': () => new PrimaryBackupStage(1, { replica, pingIntervalMs: 100 }),
};

for (const [engine, create] of Object.entries(engines)) {
  const started = () => {
    const stage = create();
    stage.startAll();
    stage.run(3_000);
    return { stage, term: () => stage.leader().open!.replica.node.term };
  };

  test(`${engine}: a leader with an expired certificate stays until another server has a valid one`, () => {
    const { stage, term } = started();
    const [leader, before] = [stage.leader(), term()];
    let renewed = -1;
    for (const { open, id } of stage.servers) open!.replica.fitness.acceptsClients = () => id === renewed;
    stage.run(12_000);
    assert.equal(term(), before);
    renewed = stage.servers.findLast(({ id }) => id !== leader.id)!.id;
    stage.run(2_000);
    assert.equal(stage.leader().id, renewed);
  });

  test(`${engine}: handovers end if every server is throttled as soon as it leads`, () => {
    const { stage, term } = started();
    const throttleLeader = () => {
      for (let period = 0; period < 75; period++) {
        stage.cluster.leader()?.process?.pause(240);
        stage.run(300);
      }
      return term();
    };
    const [before, settled] = [term(), throttleLeader()];
    assert.ok(settled > before);
    assert.equal(throttleLeader(), settled);
  });
}
