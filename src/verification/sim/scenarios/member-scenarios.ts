import type { ChangeAnswer } from '../../../replica/members/changes.ts';
import type { SimServer } from '../sim-server.ts';
import type { Scenario } from './scenario.ts';
import type { Stage } from './stage.ts';

const ASK_EVERY_MS = 30;
/** A server that lets its clients go hangs up soon on those that it has not answered. */
const ANSWER_MS_MAX = 100;

/** Asks whoever believes to lead until the server is no member, as `kvraft remove` does; `onBegun` once it was begun. */
function remove(
  stage: Stage,
  target: SimServer,
  onBegun: (leader: SimServer) => void = () => undefined,
): void {
  let isDone = false;
  let isBegun = false;
  const hear = (leader: SimServer, removal: ChangeAnswer): void => {
    stage.expect(removal.state !== 'refused', `server ${target.id} may go`);
    isDone ||= removal.state === 'removed';
    if (removal.state !== 'begun' || isBegun) return;
    isBegun = true;
    onBegun(leader);
  };
  const ask = (): void => {
    if (isDone) return;
    stage.scheduler.schedule(ASK_EVERY_MS, ask);
    for (const leader of stage.servers.filter(({ leads }) => leads)) {
      leader.run(() => {
        const deadlineMs = (leader.process?.clock.monotonicMs() ?? 0) + 200;
        const change = { kind: 'remove', server: target.id } as const;
        leader.open?.replica.engine.changeMembers(change, deadlineMs, (removal) => hear(leader, removal));
      });
    }
  };
  ask();
  stage.until(`server ${target.id} is removed`, () => isDone);
}

const isMember = (stage: Stage, { id }: SimServer): boolean => {
  const { voters = [], learners = [] } = stage.leader().open?.replica.status() ?? {};
  return [...voters, ...learners].includes(id);
};

/** The leader is lost in the moment that it has begun to remove a server, itself the second time. */
function removalRacesLoss(stage: Stage): void {
  const work = stage.clients.append({ clients: 3, thinkMs: 10 });
  const removed: SimServer[] = [];
  for (const removesItself of [false, true]) {
    work.progress(10);
    const leader = stage.leader();
    const target = removesItself ? leader : (stage.others(leader, ...removed)[0] as SimServer);
    // Nobody but the leader ever hears of the change, the second time in half of the seeds.
    const isSecret = !removesItself || stage.prng.chance(0.5);
    const release = stage.hold(
      (message, from) =>
        isSecret &&
        from === leader.id &&
        message.type === 'AppendEntries' &&
        message.entries.some(({ type }) => type === 'conf-change'),
    );
    remove(stage, target, (begunBy) => {
      // It is asked again meanwhile, and must not say that it is done.
      stage.scheduler.schedule(isSecret ? 3 * ASK_EVERY_MS : 0, () => {
        begunBy.crash();
        release('drop');
        stage.cluster.startAfter(begunBy, 1_000);
      });
    });
    removed.push(target);
    work.progress(10);
    stage.until('the lost leader is back', () => leader.isUp);
    for (const server of removed) stage.expect(!isMember(stage, server), `server ${server.id} stays removed`);
  }
  for (const server of removed) stage.rebuild(server);
}

/**
 * It runs on, or comes back with a log that calls it a voter, and asks to be a member again like any rebuilt server that
 * lost its leader: only a new life is one.
 */
function removedStaysOut(stage: Stage): void {
  const work = stage.clients.append({ clients: 2, thinkMs: 10 });
  work.progress(10);
  const target = stage.others(stage.leader())[0] as SimServer;
  const isVoter = (): boolean => {
    const leader = stage.cluster.leader()?.open?.replica.node;
    return leader?.confStateAt(leader.commitIndex).voters.includes(target.member) === true;
  };
  stage.rebuild(target);
  stage.until('it votes in its second life', isVoter);
  if (stage.prng.chance(0.5)) target.crash();
  remove(stage, target);
  const termOf = ({ open }: SimServer): number | undefined => open?.replica.node.term;
  const leader = stage.leader();
  const term = termOf(leader);
  target.start();
  work.progress(10);
  stage.run(5_000);
  stage.expect(leader.leads && termOf(leader) === term, 'it disturbs no leader');
  stage.expect(!isMember(stage, target), 'it stays removed');
  stage.rebuild(target);
  stage.until('it votes in its third life', isVoter);
}

/** Has a server begin its next life on its other machine. It runs on where it is. */
export function moveBeside(stage: Stage, server: SimServer): void {
  const { cluster, scheduler } = stage;
  const change = { kind: 'move', server: server.serverId, place: server.nextPlace } as const;
  let isDone = false;
  const ask = (): void => {
    if (isDone) return;
    scheduler.schedule(ASK_EVERY_MS, ask);
    const leader = cluster.leader();
    const deadlineMs = (leader?.process?.clock.monotonicMs() ?? 0) + 200;
    leader?.run(() =>
      leader.open?.replica.engine.changeMembers(change, deadlineMs, ({ state }) => {
        isDone ||= state === 'done';
      }),
    );
  };
  ask();
  stage.until(`server ${server.id} is expected elsewhere`, () => isDone);
  const next = cluster.otherMachineOf(server);
  next?.expect(server);
  if (next !== null) cluster.joinAfter(next, 0);
}

/** Each server in turn, the leader, too: whoever asks the process at the old place is answered, until that lets its clients go. */
function movesBesideItself(stage: Stage): void {
  for (const server of stage.servers.filter(({ isSecond }) => !isSecond)) {
    const work = stage.clients.append({ clients: 5, servers: [server], thinkMs: 1 });
    work.progress(20);
    moveBeside(stage, server);
    const hasMoved = (): boolean => server.open?.replica.engine.isReplaced === true;
    stage.until(`server ${server.id} has moved`, hasMoved);
    // It notices in its next tick.
    stage.run(stage.world.replica.tickMs);
    work.stop();
    stage.until('what it was asked is answered', () => stage.clients.idle, ANSWER_MS_MAX);
    stage.until(`server ${server.id} is stopped`, () => server.isOutside);
  }
  const moved = stage.servers.filter(({ isSecond }) => isSecond);
  stage.clients.append({ clients: 3, servers: moved, thinkMs: 5 }).progress(30);
}

/** Servers that are taken out of a cluster, or move. */
export const memberScenarios: readonly Scenario[] = [
  {
    name: 'RemovalRacesLeaderLoss',
    about: 'a server is removed though the leader that began it is lost, also when it removes itself',
    options: {},
    play: removalRacesLoss,
  },
  {
    name: 'RemovedStaysOut',
    about: 'a removed server that runs on, or again, disturbs nobody, and comes back only with a new life',
    options: { servers: 3 },
    play: removedStaysOut,
  },
  {
    name: 'MovesBesideItself',
    about: 'servers move while they serve, and answer all that they are asked where they were',
    options: { servers: 3, hasSecondMachines: true },
    play: movesBesideItself,
  },
];
