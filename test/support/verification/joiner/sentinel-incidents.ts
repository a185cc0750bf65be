/** What can happen to a deployment with Sentinels. All of these begin with a primary and one replica. */
import { whyNoFailover } from '#dist/operations/redis-sentinel/tolerance.js';
import { SimFailure } from '#dist/verification/sim/failure.js';
import type { Container } from './container.ts';
import { CHANGES, OUTAGES, pause, stepsOf, type Incident, type Step } from './incidents.ts';
import type { Operator } from './operator.ts';
import type { Sentinel } from './sentinel.ts';

const onSomeSentinels =
  (event: string, change: (sentinel: Sentinel) => void): Step =>
  ({ world }) => {
    const { sentinels } = world;
    for (const sentinel of world.shuffled(sentinels).slice(world.prng.below(sentinels.length))) {
      world.count(event);
      world.log(sentinel, `== ${event}`);
      change(sentinel);
    }
  };

/** The Sentinels reach either side, or both. */
function separate({ world, containers }: Operator, container = world.pick(containers)): void {
  for (const each of containers) each.side = Number(each === container);
  for (const sentinel of world.sentinels) sentinel.sides = world.pick([[0], [1], [0, 1], [0, 1]]);
  const reached = world.sentinels.map(({ sides }) => sides.join('')).join(' ');
  world.log(container, `== partition, and the Sentinels reach ${reached}`);
}

function recreate(sentinel: Sentinel): void {
  sentinel.kill();
  sentinel.saved = null;
  sentinel.start();
}

const SENTINEL_FAULTS: readonly Step[] = [
  onSomeSentinels('kill a Sentinel', (each) => each.kill()),
  onSomeSentinels('restart a Sentinel', (each) => (each.kill(), each.start())),
  onSomeSentinels('recreate a Sentinel', recreate),
  onSomeSentinels("fill a Sentinel's disk", (each) => (each.isDiskFull = true)),
  ({ world }) => {
    for (const sentinel of world.sentinels) sentinel.sides = world.pick([[0], [1], [0, 1]]);
  },
];

/** Waits until CKQUORUM succeeds on all Sentinels, and the cluster has recorded them all. */
async function untilTolerant({ world, containers }: Operator): Promise<void> {
  const { sentinels } = world;
  const isTolerant = ({ replies }: Sentinel): boolean =>
    replies.size === containers.length &&
    whyNoFailover(
      Array.from(replies, ([{ name }, witnessed]) => ({
        address: name,
        hasVote: witnessed.isAbleVoter,
        witnessed,
      })),
    ) === '' &&
    [...replies.values()].every(({ witnesses }) => witnesses?.usable === sentinels.length);
  let count = 0;
  // The replies can be from before the last change, and a Sentinel that has ended or changed its id counts for three seconds more.
  if (!(await world.until(() => (count = sentinels.every(isTolerant) ? count + 1 : 0) > 16, 20_000)))
    throw new SimFailure('the Sentinels never allow a failover');
}

const isPair = ({ containers }: Operator): boolean => containers.length === 2;

async function expectService({ world, containers, deployment }: Operator, failed: Container): Promise<void> {
  const others = containers.filter((each) => each !== failed);
  const leads = (): boolean =>
    others.some(({ serving }) => serving?.parts.replica.engine.status().voters.length === 1);
  const serves = deployment.settings.replicasMin > 0 ? world.until(leads, 10_000) : world.servesSoon(others);
  if (!(await serves)) throw new SimFailure(`the other server does not serve without ${failed.name}`);
}

async function failOver(operator: Operator): Promise<void> {
  const { world, containers } = operator;
  await untilTolerant(operator);
  const failed = world.pick(containers);
  if (world.sentinels.length > 2) world.pick(world.sentinels).kill();
  const fault = world.pick(['halt', 'remove', 'wipe', 'partition'] as const);
  if (fault === 'partition') {
    separate(operator, failed);
    for (const sentinel of world.sentinels) sentinel.sides = [0];
  } else await operator[fault](failed);
  if (fault === 'wipe' && world.prng.chance(0.5)) world.start(failed);
  await expectService(operator, failed);
  await pause(operator);
}

export const SENTINEL_INCIDENTS = {
  failover: { name: 'a failure of one of two servers', isRoutine: true, canHappen: isPair, run: failOver },
  recreation: {
    name: 'a quick recreation of all Sentinels, and a failure after it',
    isRoutine: true,
    canHappen: isPair,
    async run(operator) {
      await untilTolerant(operator);
      for (const sentinel of operator.world.sentinels) recreate(sentinel);
      await failOver(operator);
    },
  },
  split: {
    name: 'a partition that divides the Sentinels, and a failure after it',
    isRoutine: true,
    canHappen: isPair,
    async run(operator) {
      await untilTolerant(operator);
      separate(operator);
      await operator.world.pass(4_000);
      await stepsOf(SENTINEL_FAULTS)(operator);
      await operator.startAll(10);
      await failOver(operator);
    },
  },
  outages: {
    name: 'outages of servers and Sentinels',
    isRoutine: true,
    canHappen: isPair,
    async run(operator) {
      if (operator.world.prng.chance(0.7)) await untilTolerant(operator);
      await stepsOf([...OUTAGES, ...SENTINEL_FAULTS, separate, separate])(operator);
    },
  },
  removal: {
    name: 'a removal of all Sentinels, and a failure of the replica',
    isRoutine: true,
    canHappen: (operator) => isPair(operator) && operator.deployment.settings.replicasMin === 0,
    async run(operator) {
      await untilTolerant(operator);
      for (const sentinel of operator.world.sentinels) sentinel.kill();
      await operator.world.pass(15_000);
      const spare = operator.containers.find(({ server }) => server?.parts.replica.isLeader === false)!;
      await operator.halt(spare);
      await expectService(operator, spare);
    },
  },
  growth: {
    name: 'a partition while a third server gets its vote',
    isRoutine: true,
    canHappen: isPair,
    async run(operator) {
      const { world, containers } = operator;
      await untilTolerant(operator);
      const follower = containers.find(({ server }) => server?.parts.replica.isLeader === false)!;
      operator.scaleUp();
      await world.until(() => containers[2]!.volume.member.stage === 'member', 10_000, 10);
      await pause(operator, [1, 100, 500]);
      separate(operator, follower);
      for (const sentinel of world.sentinels) sentinel.sides = [0, 1];
      await world.pass(8_000);
    },
  },
  anything: {
    name: 'anything, with Sentinels',
    isRoutine: false,
    run: stepsOf([...OUTAGES, ...CHANGES, ...SENTINEL_FAULTS, separate]),
  },
} satisfies Record<string, Incident>;
