import type { SimServer } from '../sim-server.ts';
import { moveBeside } from './member-scenarios.ts';
import type { Scenario } from './scenario.ts';
import type { Stage } from './stage.ts';

/** Servers that reach one another have introduced themselves by then. */
const MEET_MS = 200;

/** The next life of a server leads from now on. */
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

/** A server that has lost its data is told of both lives of one that moves, of the earlier one last, and has to find the other one. */
function heardOfBothLives(stage: Stage): void {
  const [moving, , lost, next] = stage.servers as [SimServer, SimServer, SimServer, SimServer];
  stage.clients.append({ clients: 2, thinkMs: 10 }).progress(10);
  lost.wipe();
  // Nobody stops what runs at the old place meanwhile.
  stage.cluster.held.add(lost.id);
  moveBeside(stage, moving);
  stage.until('it has moved', () => moving.open?.replica.engine.isReplaced === true);
  handOverTo(stage, next);
  stage.rebuild(lost);
  stage.run(MEET_MS);
  moving.crash();
  moving.start();
  stage.until('the lost server votes again', () => !lost.isRebuilt);
  stage.cluster.held.clear();
  stage.until('it is stopped where it was', () => moving.isOutside);
}

/** Two servers without data meet, one of them at a place that the other one does not know; that one leads later. */
function metBeforeTheyKnew(stage: Stage): void {
  const [moving, staying, lost, next] = stage.servers as [SimServer, SimServer, SimServer, SimServer];
  stage.clients.append({ clients: 2, thinkMs: 10 }).progress(10);
  lost.wipe();
  stage.partition([moving, staying], [next, lost]);
  moveBeside(stage, moving);
  stage.rebuild(lost);
  stage.run(MEET_MS);
  stage.partition([moving, staying, next], [next, lost]);
  stage.until('it is stopped where it was', () => moving.isOutside);
  handOverTo(stage, next);
  stage.heal();
  stage.until('the lost server votes again', () => !lost.isRebuilt);
}

/** A cluster of release 1 moves nobody, and does not rise while a server is away. */
const OPTIONS = { servers: 3, hasSecondMachines: true, mixesReleases: false };

/** Servers that others have to find at a new place. */
export const moveScenarios: readonly Scenario[] = [
  {
    name: 'HeardOfBothLives',
    about: 'a server that lost its data finds one that moves at both places, whichever it hears of last',
    options: OPTIONS,
    play: heardOfBothLives,
  },
  {
    name: 'MetBeforeTheyKnew',
    about: 'a server that joins at a new place is found by one that it met when neither had any data',
    options: OPTIONS,
    play: metBeforeTheyKnew,
  },
];
