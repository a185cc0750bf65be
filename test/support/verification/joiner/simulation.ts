/**
 * Runs the joiner of `redis-server` in deployments to which an operator does something in each of several rounds. Afterwards, all
 * containers run and can reach each other, and:
 *
 * - Each acknowledged write is served, or a server that has it names a command, or `Ledger` has seen it given up.
 * - A routine incident needs no command, and a cluster that has kept its quorum serves.
 * - The commands that the messages name lead to one cluster, which serves all remaining writes.
 */
import { messageOf } from '#dist/common/errors.js';
import type { Local } from '#dist/server/members/joiner/standing.js';
import { SimFailure } from '#dist/verification/sim/failure.js';
import type { Container, Settings } from './container.ts';
import { FIRST_START, INCIDENTS, type Incident } from './incidents.ts';
import { Operator } from './operator.ts';
import { World } from './world.ts';

const ROUNDS = 3;
const MIX: readonly Incident[] = [
  ...Object.values(INCIDENTS),
  ...Array.from({ length: 5 }, () => INCIDENTS.anything),
];
/** Longer than the wait of an empty primary, followed by the report of an outage. */
const SETTLE_MS_MAX = 40_000;
/** An operator takes this long to act on a message. */
const REACTION_MS = 3_000;
const COMMANDS_MAX = 15;

export interface Outcome {
  readonly failure: string | null;
  readonly transcript: readonly string[];
  readonly counts: ReadonlyMap<string, number>;
}

/** Narrows what a seed draws. With an incident, the run has only that round after the first start. */
export interface Focus extends Partial<Settings> {
  readonly size?: number;
  readonly sentinels?: number;
  readonly incident?: Incident;
  readonly writeEveryMs?: number;
}

function drawSettings({ prng }: World): Settings {
  const [hasNames, hasSign, hasCount] = [prng.chance(0.4), prng.chance(0.4), prng.chance(0.25)];
  return { hasNames, hasSign, hasCount, replicasMin: prng.chance(0.25) ? 1 : 0, isCache: prng.chance(0.3) };
}

function isWhole({ containers }: Operator): boolean {
  const clusterId = containers[0]?.server?.clusterId;
  return containers.every(
    ({ serving, messages }) =>
      serving !== null && serving.clusterId === clusterId && serving.hasLeader && messages === '',
  );
}

/**
 * Returns an acknowledged write that is neither served nor reported, or an empty string. Once it `isOverdue`, the primary's command also
 * counts for the replicas that wait for it.
 */
function missingWrite({ world: { ledger }, deployment, containers }: Operator, isOverdue = false): string {
  const served = containers.flatMap(({ serving }) =>
    serving?.hasLeader !== true ? [] : [ledger.stateOf(serving)],
  );
  const owed = ledger
    .owedBy(deployment)
    .filter(({ id }) => served.length === 0 || served.some((each) => !each.has(id)));
  if (owed.length === 0) return '';
  const namesCommand = ({ messages }: Container): boolean =>
    /kvraft (settle|recover)|KVRAFT_REPLICAS/.test(messages);
  // A server compares its Redis files only once it has found a cluster to join.
  const isWaiting = ({ volume }: Container): boolean => volume.member.stage === 'waiting';
  const primary = containers[0]!;
  const hasNoWayIn =
    served.length === 0
      ? containers.some(namesCommand)
      : isOverdue && isWaiting(primary) && namesCommand(primary);
  const reported = containers
    .filter((each) => namesCommand(each) || (hasNoWayIn && isWaiting(each)))
    .map((each) => ledger.heldBy(each));
  const missing = owed.find(({ id }) => !reported.some((each) => each.has(id)));
  return missing === undefined
    ? ''
    : `write ${missing.id} is not served, and no server that has it names a command`;
}

async function checkQuorum(operator: Operator, before: Local, voters: readonly Container[]): Promise<void> {
  const { world, touched, containers, deployment } = operator;
  const intact = voters.filter((each) => !touched.has(each));
  const { electorates = [], clusterId } = intact[0]?.run?.server.local() ?? {};
  const isUnchanged =
    clusterId === before.clusterId && electorates.join(';') === before.electorates.join(';');
  const needed = Math.max(Math.floor(before.electorates[0]!.length / 2), deployment.settings.replicasMin) + 1;
  if (operator.hasCommanded || !isUnchanged || before.electorates.length > 1 || intact.length < needed)
    return;
  if (before.isUnused || touched.size > 1 || !intact.every((each) => containers.includes(each))) return;
  // A single server with KVRAFT_REPLICAS can be a copy from before its cluster formed, so it waits for its replicas.
  const awaitsReplicas = ({ volume, messages }: Container): boolean =>
    volume.member.stage === 'alone' && messages.includes('KVRAFT_REPLICAS');
  if (!(await world.servesSoon(intact)) && !intact.some(awaitsReplicas))
    throw new SimFailure('a cluster with a quorum does not serve');
}

/** Waits until the deployment is whole, and runs the commands that this needs. */
async function settle(operator: Operator, { name, isRoutine }: Incident): Promise<void> {
  const { world, containers } = operator;
  const isDone = (): boolean => isWhole(operator) && missingWrite(operator) === '';
  let commands = 0;
  let endMs = world.scheduler.nowMs + SETTLE_MS_MAX;
  for (;;) {
    // A conflict can take a moment to show.
    if (await world.until(isDone, REACTION_MS)) {
      await world.pass(1_500);
      if (isDone() && (await world.acknowledges([world.pick(containers)])) && (await haveOneState(operator)))
        return;
    }
    const missing = missingWrite(operator, world.scheduler.nowMs >= endMs);
    if (!isRoutine && missing === '' && (await operator.followAdvice())) {
      if (++commands > COMMANDS_MAX) throw new SimFailure('the commands do not lead to one cluster');
      endMs = world.scheduler.nowMs + SETTLE_MS_MAX;
    }
    if (world.scheduler.nowMs < endMs) continue;
    if (missing !== '') throw new SimFailure(missing);
    if (isWhole(operator))
      throw new SimFailure('the servers of one cluster have different states, or acknowledge no write');
    throw new SimFailure(
      isRoutine ? `the servers wait after ${name}` : 'the servers wait, and name no command that works',
    );
  }
}

function haveOneState({ world, containers }: Operator): Promise<boolean> {
  const stateOf = ({ serving }: Container): string =>
    serving ? [...world.ledger.stateOf(serving)].join() : '-';
  return world.until(() => new Set(containers.map(stateOf)).size === 1, 1_000, 50);
}

async function playRound(operator: Operator, incident: Incident, crashChance: number): Promise<void> {
  const { world, containers, deployment } = operator;
  const before = containers[0]!.run?.server.local();
  const voters = containers.filter(
    ({ server }) => server && before?.electorates[0]?.includes(server.serverId),
  );
  operator.touched.clear();
  operator.hasCommanded = false;
  world.log(deployment, `==== ${incident.name}`);
  world.count(incident.name);
  world.crashChance = crashChance;
  await incident.run(operator);
  await operator.startAll(world.pick([10, 1_000]));
  await world.pass(crashChance > 0 ? 2_000 : 0);
  world.crashChance = 0;
  if (before !== undefined && !incident.isRoutine) await checkQuorum(operator, before, voters);
  await settle(operator, incident);
}

async function play(
  world: World,
  { size, sentinels, incident: only, writeEveryMs, ...settings }: Focus,
): Promise<void> {
  const deploy = (name: string, size: number): Operator =>
    new Operator(world, world.deploy(name, { ...drawSettings(world), ...settings }, size, sentinels));
  const main = deploy('a', size ?? world.pick([2, 2, 2, 3, 3, 3, 3, 3, 4, 5]));
  // It has the same password, and competes for the same addresses.
  const neighbor = only === undefined && world.prng.chance(0.08) ? deploy('b', 2) : null;
  const crashChance = world.pick([0, 0, 0.003, 0.02]);
  world.startClients(writeEveryMs ?? world.pick([400, 1_000, 5_000]));
  if (neighbor !== null) await playRound(neighbor, FIRST_START, 0);
  await playRound(main, FIRST_START, crashChance);
  for (let round = 0; round < (only === undefined ? ROUNDS : 1); round++) {
    if (world.prng.chance(0.5)) main.copy(world.pick(main.containers));
    if (neighbor !== null) for (const container of neighbor.containers) await neighbor.remove(container);
    if (neighbor !== null)
      world.scheduler.schedule(world.prng.below(5_000), () =>
        neighbor.containers.forEach((each) => world.start(each)),
      );
    const view = main.containers[0]!.run!.server.local();
    const possible = (only === undefined ? MIX : [only]).filter(
      ({ canHappen }) => canHappen?.(main, view) ?? true,
    );
    if (possible.length === 0) return;
    const incident = world.pick(possible);
    await playRound(main, incident, incident.isRoutine ? 0 : crashChance);
    if (neighbor !== null)
      await settle(neighbor, { ...FIRST_START, name: 'an incident of another deployment' });
  }
}

export async function simulate(seed: number, focus: Focus = {}): Promise<Outcome> {
  const world = new World(seed);
  const { transcript, counts } = world;
  // A run never leaves the event loop's current turn.
  await new Promise((resolve) => setImmediate(resolve));
  try {
    await play(world, focus);
    return { failure: null, transcript, counts };
  } catch (error) {
    for (const container of world.containers) {
      const {
        stage,
        serverId,
        clusterId = '',
        electorates,
        members,
        hasLeader,
        doubt,
      } = { ...container.run?.server.local(), stage: container.volume.member.stage };
      const state = JSON.stringify({
        stage,
        serverId,
        cluster: clusterId.slice(0, 4),
        electorates,
        members,
        hasLeader,
        doubt,
      });
      world.log(container, `ends as ${state} ${container.messages}`);
    }
    if (!(error instanceof SimFailure) && error instanceof Error) transcript.push(error.stack ?? '');
    return { failure: messageOf(error), transcript, counts };
  }
}
