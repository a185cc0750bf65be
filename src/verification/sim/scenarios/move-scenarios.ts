import type { SimServer } from '../sim-server.ts';
import { moveBeside } from './member-scenarios.ts';
import type { Scenario } from './scenario.ts';
import type { Stage } from './stage.ts';

/** The time within which servers that can reach each other complete their handshakes. */
const MEET_MS = 200;

/** Transfers leadership to a server's new incarnation. */
function handOverTo(stage: Stage, next: SimServer): void {
  const ask = (): void => {
    if (next.leads) return;
    const leader = stage.cluster.leader();
    leader?.run(() => leader.open?.replica.node.transferLeadership(next.member));
    stage.scheduler.schedule(1_000, ask);
  };
  ask();
  stage.until(`server ${next.id} leads`, () => next.leads);
}

/**
 * A wiped server hears of both incarnations of a moving server, the older one last, and must still find the newer one.
 */
function heardOfBothIncarnations(stage: Stage): void {
  const [moving, , lost, next] = stage.servers as [SimServer, SimServer, SimServer, SimServer];
  stage.clients.append({ clients: 2, thinkMs: 10 }).progress(10);
  lost.wipe();
  // Mark the wiped server as held down, so that the simulated operator does not stop the moving server's old process.
  stage.cluster.held.add(lost.id);
  moveBeside(stage, moving);
  stage.until('the server has moved', () => moving.open?.replica.engine.isReplaced === true);
  handOverTo(stage, next);
  stage.rebuild(lost);
  stage.run(MEET_MS);
  moving.crash();
  moving.start();
  stage.until('the wiped server votes again', () => !lost.isRebuilt);
  stage.cluster.held.clear();
  stage.until('the old incarnation is stopped', () => moving.isOutside);
}

/**
 * Two servers without data connect to each other, one from an address that the other does not know. The server at the
 * unknown address later becomes the leader.
 */
function metBeforeTheyKnew(stage: Stage): void {
  const [moving, staying, lost, next] = stage.servers as [SimServer, SimServer, SimServer, SimServer];
  stage.clients.append({ clients: 2, thinkMs: 10 }).progress(10);
  lost.wipe();
  stage.partition([moving, staying], [next, lost]);
  moveBeside(stage, moving);
  stage.rebuild(lost);
  stage.run(MEET_MS);
  stage.partition([moving, staying, next], [next, lost]);
  stage.until('the old incarnation is stopped', () => moving.isOutside);
  handOverTo(stage, next);
  stage.heal();
  stage.until('the wiped server votes again', () => !lost.isRebuilt);
}

/** The leader commits a cluster's first move with one follower, and crashes before any follower learns of the commit. */
function commitFirstMove(stage: Stage, leader: SimServer, moving: SimServer): void {
  const { replica, addressBook } = leader.open as NonNullable<SimServer['open']>;
  const { lastIndex } = replica.node;
  const release = stage.hold((_message, from) => from === leader.id && replica.node.commitIndex > lastIndex);
  const change = { kind: 'move', server: moving.serverId, place: moving.nextEndpoints } as const;
  leader.run(() => replica.engine.changeMembers(change, Infinity, () => undefined));
  stage.until('the move is committed', () => addressBook.isReplicated);
  leader.crash();
  release('drop');
}

/**
 * A server moves with its data while another is down. The remaining two need each other for an election, and neither
 * has applied the move. `holder` is the one that has it in its log.
 */
function movedBeforeApplied(stage: Stage, holder: 'moving' | 'staying' | 'restarted'): void {
  const leader = stage.leader();
  const [follower, absent] = stage.others(leader) as [SimServer, SimServer];
  stage.run(MEET_MS);
  absent.crash();
  const moving = holder === 'moving' ? follower : absent;
  commitFirstMove(stage, leader, moving);
  if (holder !== 'staying') follower.crash();
  moving.move();
  follower.start();
  absent.start();
  stage.leader([follower, absent]);
}

const OPTIONS = { servers: 3, hasSecondMachines: true };

/** Scenarios in which servers must find a peer at a new address. */
export const moveScenarios: readonly Scenario[] = [
  {
    name: 'HeardOfBothLives',
    about: 'a wiped server finds a moving server at both addresses, whichever it hears of last',
    options: OPTIONS,
    play: heardOfBothIncarnations,
  },
  {
    name: 'MetBeforeTheyKnew',
    about: 'a server that joins at a new address is found by one that it met when neither had data',
    options: OPTIONS,
    play: metBeforeTheyKnew,
  },
  {
    name: 'MovedBeforeApplied',
    about: 'a server that has moved is found although only its own log has the move, which is not applied',
    options: { ...OPTIONS, hasSecondMachines: false },
    play: (stage) => movedBeforeApplied(stage, 'moving'),
  },
  {
    name: 'PeerMovedBeforeApplied',
    about: 'a server finds a peer whose move is in its log, but is not applied',
    options: { ...OPTIONS, hasSecondMachines: false },
    play: (stage) => movedBeforeApplied(stage, 'staying'),
  },
  {
    name: 'PeerMovedBeforeRestart',
    about: 'a restarted server finds a peer whose move is in its log, but is not applied',
    options: { ...OPTIONS, hasSecondMachines: false },
    play: (stage) => movedBeforeApplied(stage, 'restarted'),
  },
];
