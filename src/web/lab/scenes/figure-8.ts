import { limits } from '../../../common/limits.ts';
import { lastOf, termOf, type SimServer } from '../../../verification/sim/sim-server.ts';
import type { LabStage } from '../engine/lab-stage.ts';
import type { Scene } from './scene.ts';

/** Pads a value with invisible spaces so that its entry is sent in a message of its own. */
const alone = (value: string): string => value.padEnd(limits.appendBytesMax);

/** Figure 8 of the paper (§5.4.2): an entry is overwritten although a majority has stored it. */
function play(stage: LabStage): void {
  const s1 = stage.leader();
  const [s2, ...rest] = stage.others(s1) as [SimServer, ...SimServer[]];
  stage.narrate(
    'Figure 8 of the Raft paper shows a subtle case: an entry can be stored on a majority of servers and still be lost.',
    s1,
  );
  stage.run(60);
  stage.partition([s1, s2], rest);
  const index = lastOf(s1) + 1;
  const answer = stage.put('client A', s1, 'x', alone('1'));
  stage.until('two servers have stored the entry', () => s2.open?.wal.durableIndex === index);
  const term = termOf(s1);
  stage.narrate(
    `Server ${s1.id} is the leader in term ${term}. Its entry x = 1 reaches only server ${s2.id}.`,
    s1,
    s2,
  );
  stage.run(30);
  s1.crash();
  s2.crash();
  const s5 = stage.winner(rest, term);
  stage.partition();
  stage.until('the new leader has stored its entry', () => s5.open?.wal.durableIndex === index);
  const later = termOf(s5);
  stage.narrate(
    `Both servers crash. Server ${s5.id} wins term ${later} and writes its own entry at the same index.`,
    s5,
  );
  stage.run(30);
  s5.crash();
  const [s3, s4] = stage.others(s1, s2, s5) as [SimServer, SimServer];
  stage.heal();
  s1.start();
  s2.start();
  const again = stage.winner([s1, s2], later);
  const release = stage.hold(
    (message, _from, to) =>
      message.type === 'AppendEntries' &&
      message.entries.some((entry) => entry.term > later) &&
      lastOf(stage.server(to)) >= index,
  );
  stage.narrate(
    `Server ${s5.id} crashes, and the first two restart. Server ${again.id} wins term ${termOf(again)} and replicates the old entry.`,
    again,
  );
  stage.until('a majority has stored the entry', () => {
    const { open } = s3;
    return open?.wal.durableIndex === index && open.replica.node.termAt(index) === term;
  });
  stage.run(40);
  stage.expect(
    (again.open?.replica.node.commitIndex ?? 0) < index,
    'an entry of an old term is not committed',
  );
  stage.narrate(
    `A majority now has x = 1, but the entry is from term ${term}. The leader must not commit it yet, and does not acknowledge the write.`,
    again,
    s3,
  );
  stage.run(30);
  for (const server of [s1, s2]) server.crash();
  release('drop');
  s5.start();
  const replacing = stage.winner([s5], termOf(s4));
  stage.narrate(
    `Here is why: the first two crash again, and server ${replacing.id} restarts. Its last entry is from the newer term ${later}, so it can win the election.`,
    replacing,
  );
  stage.until('the entry is replaced', () => s3.open?.replica.node.termAt(index) !== term);
  stage.expect(!answer.ok, 'the write was not acknowledged');
  stage.narrate(
    'The new leader overwrites x = 1. That write was never acknowledged, so no guarantee is broken.',
    s3,
    replacing,
  );
  stage.leader([s5, s3, s4]);
  stage.narrate(
    'This is why a new leader first appends an entry in its own term: once a majority has that entry, all earlier entries are committed too.',
    replacing,
  );
}

export const figure8: Scene = {
  name: 'figure-8',
  title: 'Figure 8',
  about: 'Why an entry on a majority of servers is not always committed.',
  options: { segmentBytes: 2 ** 22, requestTimeoutMs: 3_000, clientTimeoutMs: 4_000 },
  play,
};
