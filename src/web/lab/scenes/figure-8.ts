import { limits } from '../../../base/limits.ts';
import type { SimServer } from '../../../verification/sim/sim-server.ts';
import type { LabStage } from '../engine/lab-stage.ts';
import type { Scene } from './scene.ts';

const termOf = ({ open }: SimServer): number => open?.replica.node.term ?? 0;
const lastOf = ({ open }: SimServer): number => open?.replica.node.lastIndex ?? 0;

/** So large that the entry travels alone: nobody sees the spaces. */
const alone = (value: string): string => value.padEnd(limits.appendBytesMax);

function winner(stage: LabStage, among: readonly SimServer[], termAbove: number): SimServer {
  const won = (server: SimServer): boolean => server.leads && termOf(server) > termAbove;
  stage.until('somebody wins an election', () => among.some(won));
  return among.find(won) as SimServer;
}

/** Figure 8 of the paper (§5.4.2): an entry on a majority of servers that is replaced all the same. */
function play(stage: LabStage): void {
  const s1 = stage.leader();
  const [s2, ...rest] = stage.others(s1) as [SimServer, ...SimServer[]];
  stage.tell(
    'The most famous trap of Raft, figure 8 of its paper: an entry may stand on a majority of servers, and still be lost.',
    s1,
  );
  stage.run(60);
  stage.partition([s1, s2], rest);
  const index = lastOf(s1) + 1;
  const answer = stage.put('client A', s1, 'x', alone('1'));
  stage.until('the entry stands on two servers', () => s2.open?.wal.durableIndex === index);
  const term = termOf(s1);
  stage.tell(
    `Server ${s1.id} leads term ${term}. Its entry x = 1 reaches server ${s2.id}, and nobody else.`,
    s1,
    s2,
  );
  stage.run(30);
  s1.crash();
  s2.crash();
  const s5 = winner(stage, rest, term);
  stage.partition();
  stage.until('its entry is on its disk', () => s5.open?.wal.durableIndex === index);
  const later = termOf(s5);
  stage.tell(
    `Both go down. Server ${s5.id} wins term ${later}, and writes an entry of its own in the same place.`,
    s5,
  );
  stage.run(30);
  s5.crash();
  const [s3, s4] = stage.others(s1, s2, s5) as [SimServer, SimServer];
  stage.heal();
  s1.start();
  s2.start();
  const again = winner(stage, [s1, s2], later);
  const release = stage.hold(
    (message, _from, to) =>
      message.type === 'AppendEntries' &&
      message.entries.some((entry) => entry.term > later) &&
      lastOf(stage.server(to)) >= index,
  );
  stage.tell(
    `Server ${s5.id} dies, the first two come back. Server ${again.id} wins term ${termOf(again)} and copies the old entry to the others.`,
    again,
  );
  stage.until('the entry stands on a majority', () => {
    const { open } = s3;
    return open?.wal.durableIndex === index && open.replica.node.termAt(index) === term;
  });
  stage.run(40);
  stage.expect(
    (again.open?.replica.node.commitIndex ?? 0) < index,
    'an entry of an old term is not committed',
  );
  stage.tell(
    `Now x = 1 stands on a majority. Is it safe? No: it is from term ${term}, so the leader must not count it, and tells no client.`,
    again,
    s3,
  );
  stage.run(30);
  for (const server of [s1, s2]) server.crash();
  release('drop');
  s5.start();
  const replacing = winner(stage, [s5], termOf(s4));
  stage.tell(
    `For server ${replacing.id} comes back. Its last entry is from term ${later}, which is newer, so it may win the votes of the others.`,
    replacing,
  );
  stage.until('the entry is replaced', () => s3.open?.replica.node.termAt(index) !== term);
  stage.expect(!answer.ok, 'nobody was told of the entry');
  stage.tell(
    'And it replaces x = 1. Nobody was told that it was written, so no promise is broken.',
    s3,
    replacing,
  );
  stage.leader([s5, s3, s4]);
  stage.tell(
    'This is why a new leader begins with an entry of its own: once that stands on a majority, all before it is safe, too.',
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
