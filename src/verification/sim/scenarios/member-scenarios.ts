import type { ChangeAnswer } from '../../../replication/replica/members/changes.ts';
import type { SimServer } from '../sim-server.ts';
import type { Scenario } from './scenario.ts';
import type { Stage } from './stage.ts';

const ASK_EVERY_MS = 30;
/** A draining server soon closes the connections of clients that it has not answered. */
const ANSWER_MS_MAX = 100;

/**
 * Repeats a removal request on every leader until it is done, like `kvraft member remove`. Calls `onBegun` when it
 * has started.
 */
export function remove(
  stage: Stage,
  target: SimServer,
  onBegun: (leader: SimServer) => void = () => undefined,
): void {
  let isDone = false;
  let isBegun = false;
  const hear = (leader: SimServer, removal: ChangeAnswer): void => {
    stage.expect(removal.state !== 'refused', `the removal of server ${target.id} is allowed`);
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

/** The leader crashes just after it starts a removal: first of a follower, then of itself. */
function removalRacesLoss(stage: Stage): void {
  const work = stage.clients.append({ clients: 3, thinkMs: 10 });
  const removed: SimServer[] = [];
  for (const removesItself of [false, true]) {
    work.progress(10);
    const leader = stage.leader();
    const target = removesItself ? leader : (stage.others(leader, ...removed)[0] as SimServer);
    // Keep the change from being replicated. If the leader removes itself, do so only for half of the seeds.
    const isSecret = !removesItself || stage.prng.chance(0.5);
    const release = stage.hold(
      (message, from) =>
        isSecret &&
        from === leader.id &&
        message.type === 'AppendEntries' &&
        message.entries.some(({ type }) => type === 'conf-change'),
    );
    remove(stage, target, (begunBy) => {
      // Delay the crash, so that `remove` repeats its request. The leader must not report an uncommitted removal as complete.
      stage.scheduler.schedule(isSecret ? 3 * ASK_EVERY_MS : 0, () => {
        begunBy.crash();
        release('drop');
        stage.cluster.startAfter(begunBy, 1_000);
      });
    });
    removed.push(target);
    work.progress(10);
    stage.until('the crashed leader is back', () => leader.isUp);
    for (const server of removed) stage.expect(!isMember(stage, server), `server ${server.id} stays removed`);
  }
  for (const server of removed) stage.rebuild(server);
}

/**
 * A removed server keeps running, or restarts with a log that lists it as a voter, and asks to rejoin like
 * any rebuilt server that lost its leader. Only a new incarnation may rejoin.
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
  stage.until('the second incarnation of the server votes', isVoter);
  if (stage.prng.chance(0.5)) target.crash();
  remove(stage, target);
  const termOf = ({ open }: SimServer): number | undefined => open?.replica.node.term;
  const leader = stage.leader();
  const term = termOf(leader);
  target.start();
  work.progress(10);
  stage.run(5_000);
  stage.expect(leader.leads && termOf(leader) === term, 'the removed server does not disrupt the leader');
  stage.expect(!isMember(stage, target), 'the server stays removed');
  stage.rebuild(target);
  stage.until('the third incarnation of the server votes', isVoter);
}

/** Starts a server's next incarnation on its other machine while the current one keeps running. */
export function moveBeside(stage: Stage, server: SimServer): void {
  const { cluster, scheduler } = stage;
  const change = { kind: 'move', server: server.serverId, place: server.nextEndpoints } as const;
  let isDone = false;
  const ask = (): void => {
    if (isDone) return;
    scheduler.schedule(ASK_EVERY_MS, ask);
    const leader = cluster.leader();
    const deadlineMs = (leader?.process?.clock.monotonicMs() ?? 0) + 200;
    leader?.run(() =>
      leader.open?.replica.engine.changeMembers(change, deadlineMs, ({ state }) => {
        stage.expect(state !== 'refused', `the move of server ${server.id} is allowed`);
        isDone ||= state === 'done';
      }),
    );
  };
  ask();
  stage.until(`the cluster expects server ${server.id} at its new address`, () => isDone);
  const next = cluster.otherMachineOf(server);
  next?.expect(server);
  if (next !== null) cluster.joinAfter(next, 0);
}

/**
 * Moves each server in turn, including the leader. The old process must answer every request until it drains
 * its clients.
 */
function movesBesideItself(stage: Stage): void {
  stage.leader();
  for (const server of stage.servers.filter(({ isSecond }) => !isSecond)) {
    const work = stage.clients.append({ clients: 5, servers: [server], thinkMs: 1 });
    work.progress(20);
    moveBeside(stage, server);
    const hasMoved = (): boolean => server.open?.replica.engine.isReplaced === true;
    stage.until(`server ${server.id} has moved`, hasMoved);
    // The server notices the move on its next tick.
    stage.run(stage.world.replica.tickMs);
    work.stop();
    stage.until('all pending requests are answered', () => stage.clients.idle, ANSWER_MS_MAX);
    stage.until(`server ${server.id} is stopped`, () => server.isOutside);
  }
  const moved = stage.servers.filter(({ isSecond }) => isSecond);
  stage.clients.append({ clients: 3, servers: moved, thinkMs: 5 }).progress(30);
}

/** Scenarios in which servers are removed or moved. */
export const memberScenarios: readonly Scenario[] = [
  {
    name: 'RemovalRacesLeaderLoss',
    about: 'a removal completes even if the leader that started it crashes, including its own removal',
    options: {},
    play: removalRacesLoss,
  },
  {
    name: 'RemovedStaysOut',
    about:
      'a removed server that keeps running or restarts disrupts nothing, and rejoins only as a new incarnation',
    options: { servers: 3 },
    play: removedStaysOut,
  },
  {
    name: 'MovesBesideItself',
    about: 'servers move while serving, and answer all requests sent to their old address',
    options: { servers: 3, hasSecondMachines: true },
    play: movesBesideItself,
  },
];
