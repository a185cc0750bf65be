/** What can happen to a whole deployment in one round. */
import type { Local } from '#dist/server/members/joiner/standing.js';
import { SimFailure } from '#dist/verification/sim/failure.js';
import { ROLLOUT_MS, type Container } from './container.ts';
import { Operator } from './operator.ts';

export interface Incident {
  readonly name: string;
  /** Whether the deployment must become whole again without a command. */
  readonly isRoutine: boolean;
  /** `view` is that of a member before the incident. */
  readonly canHappen?: (operator: Operator, view: Local) => boolean;
  readonly run: (operator: Operator) => Promise<void>;
}

export const pause = ({ world }: Operator, limitsMs = [30, 300, 2_000, 6_000]): Promise<void> =>
  world.pass(world.prng.below(world.pick(limitsMs)));

const anyOf = ({ world, containers }: Operator): Container => world.pick(containers);

const someOf = ({ world, containers }: Operator): Container[] =>
  world.shuffled(containers).slice(world.prng.below(containers.length));

const hasOnlyRunning = ({ containers }: Operator, { members, electorates }: Local): boolean =>
  members.length === containers.length && electorates.length === 1;

const hasThreeVoters = (operator: Operator, view: Local): boolean =>
  hasOnlyRunning(operator, view) && view.electorates[0]!.length >= 3;

export type Step = (operator: Operator) => Promise<void> | void;

async function onSome(
  operator: Operator,
  step: (container: Container) => Promise<void> | void,
): Promise<void> {
  for (const container of someOf(operator)) await step(container);
}

/** These lose no volume. */
export const OUTAGES: readonly Step[] = [
  (operator) => operator.halt(anyOf(operator)),
  (operator) => onSome(operator, (each) => operator.halt(each)),
  (operator) => onSome(operator, (each) => operator.remove(each)),
  (operator) => onSome(operator, (each) => operator.world.start(each)),
  (operator) => operator.world.start(anyOf(operator)),
  (operator) => operator.partition(),
  (operator) => operator.startAll(500),
  (operator) => operator.copy(anyOf(operator)),
];

const andStart =
  (change: (operator: Operator, container: Container) => Promise<void>): Step =>
  async (operator) => {
    const { world, containers } = operator;
    const container = world.prng.chance(0.3) ? containers[0]! : anyOf(operator);
    await change(operator, container);
    if (world.prng.chance(0.7)) world.start(container);
  };

export const CHANGES: readonly Step[] = [
  andStart((operator, container) => operator.wipe(container)),
  andStart((operator, container) => operator.wipe(container)),
  (operator) => onSome(operator, (each) => operator.wipe(each)),
  andStart((operator, container) => operator.restore(container)),
  andStart((operator, container) => operator.runRedis(container)),
  andStart((operator, container) => operator.copyDump(container)),
  (operator) => operator.scaleUp(),
  (operator) => operator.scaleDown(),
  async (operator) => {
    await operator.world.pass(operator.world.pick([1_000, 11_000]));
    await operator.followAdvice();
  },
];

export const stepsOf = (steps: readonly Step[]) => async (operator: Operator) => {
  for (let left = 2 + operator.world.prng.below(7); left > 0; left--) {
    await operator.world.pick(steps)(operator);
    await pause(operator);
  }
};

export const FIRST_START: Incident = {
  name: 'a first start',
  isRoutine: true,
  async run(operator) {
    const [primary, ...replicas] = operator.containers as [Container, ...Container[]];
    if (operator.world.prng.chance(0.4)) {
      await operator.runRedis(primary);
      for (const replica of replicas)
        if (operator.world.prng.chance(0.7)) await operator.copyDump(replica, primary);
    }
    await operator.startAll(operator.world.pick([10, 2_000]));
  },
};

export const KILLED_PRIMARY: Incident = {
  name: 'a killed primary',
  isRoutine: true,
  canHappen: hasThreeVoters,
  async run(operator) {
    const [primary, ...replicas] = operator.containers as [Container, ...Container[]];
    await operator.remove(primary);
    if (!(await operator.world.servesSoon(replicas)))
      throw new SimFailure('the replicas do not serve without their primary');
  },
};

export const ISOLATED_LEADER: Incident = {
  name: 'an isolated leader',
  isRoutine: true,
  canHappen: hasThreeVoters,
  async run({ world, containers }) {
    const leader = containers.find(({ server }) => server?.parts.replica.isLeader) ?? containers[0]!;
    leader.side = 1;
    for (const sentinel of world.sentinels) sentinel.sides = [0];
    if (!(await world.servesSoon(containers.filter((each) => each !== leader))))
      throw new SimFailure('the majority does not serve without its leader');
    await world.pass(world.prng.below(8_000));
  },
};

export const KILLED_REPLICA: Incident = {
  name: 'a restart of a primary whose only replica is killed',
  isRoutine: true,
  async run(operator) {
    const { world } = operator;
    const [primary, replica] = operator.containers as [Container, Container];
    await operator.halt(replica);
    if (!(await world.acknowledges([primary]))) throw new SimFailure('the primary needs its replica');
    await operator.halt(primary);
    world.start(primary);
    if (!(await world.servesSoon([primary]))) throw new SimFailure('the primary needs its replica to start');
  },
};

export const EMPTY_SECOND_VOTER: Incident = {
  name: 'a lost volume of one of two voters',
  isRoutine: true,
  async run(operator) {
    const { world, containers } = operator;
    const haveVotes = (): boolean =>
      containers.every(({ run }) => run?.server.local().electorates.flat().length === 2);
    if (!(await world.until(haveVotes, 20_000))) throw new SimFailure('the replica gets no vote');
    const container = world.prng.chance(0.7) ? containers[0]! : containers[1]!;
    await operator.wipe(container);
    world.start(container);
    if (!(await world.until(() => container.serving !== null && haveVotes(), 40_000)))
      throw new SimFailure('the emptied server does not get its vote back');
  },
};

/** Wipes a container, and returns it at the moment when the cluster has admitted it again. */
async function readmitted(operator: Operator): Promise<Container> {
  const { world } = operator;
  const container = anyOf(operator);
  await operator.wipe(container);
  world.start(container);
  if (!(await world.until(() => container.volume.member.stage === 'joining', 20_000, 1)))
    throw new SimFailure('an emptied server is not admitted');
  return container;
}

export const ONE_WAY_FIREWALL: Incident = {
  name: 'a firewall that keeps the leader from a joining server',
  isRoutine: true,
  canHappen: hasThreeVoters,
  async run(operator) {
    const container = await readmitted(operator);
    const { serverId } = container.volume.member;
    container.isFirewalled = true;
    await operator.world.pass(45_000);
    container.isFirewalled = false;
    if (container.volume.member.serverId !== serverId)
      throw new SimFailure('a joining server takes new ids while it cannot be reached');
  },
};

export const COPY_BEFORE_FIRST_START: Incident = {
  name: "a copy from between a server's admission and its first start",
  isRoutine: true,
  canHappen: hasThreeVoters,
  async run(operator) {
    const container = await readmitted(operator);
    operator.forgetCopies(container);
    operator.copy(container);
    await operator.world.pass(6_000);
    await operator.restore(container);
  },
};

export const REUSED_INVITER: Incident = {
  name: "a second deployment at the address of an empty primary's inviter",
  isRoutine: true,
  canHappen: hasThreeVoters,
  async run(operator) {
    const { world, containers, deployment } = operator;
    const primary = containers[0]!;
    await operator.wipe(primary);
    world.start(primary);
    if (!(await world.until(() => primary.volume.member.follows !== undefined, 20_000, 1)))
      throw new SimFailure('an emptied primary is not invited');
    const { host } = primary.volume.member.follows!;
    for (const container of containers) await operator.remove(container);
    const neighbor = new Operator(world, world.deploy('b', deployment.settings, 2));
    neighbor.containers[0]!.ip = host;
    await neighbor.startAll(10);
    await world.pass(8_000);
    world.start(primary);
    await world.pass(5_000);
  },
};

export const INCIDENTS = {
  anything: { name: 'anything', isRoutine: false, run: stepsOf([...OUTAGES, ...CHANGES]) },
  recovery: {
    name: 'a recovery of a minority, while the others continue',
    isRoutine: false,
    async run(operator) {
      const container = anyOf(operator);
      container.side = 1;
      await operator.world.pass(11_500);
      await operator.followAdvice();
      await pause(operator);
      if (operator.world.prng.chance(0.5)) await stepsOf([...OUTAGES, ...CHANGES])(operator);
    },
  },
  lossDuringJoin: {
    name: 'a loss of the other volumes while a server joins',
    isRoutine: false,
    async run(operator) {
      const { world, containers } = operator;
      const container = world.prng.chance(0.7) ? containers[0]! : anyOf(operator);
      await operator.wipe(container);
      world.start(container);
      await world.until(() => container.volume.member.stage === 'joining', 3_000, 50);
      await pause(operator, [1, 300, 1_500]);
      for (const other of containers) if (other !== container) other.side = 1;
      await onSome(operator, (each) => (each === container ? undefined : operator.wipe(each)));
    },
  },
  rollback: {
    name: 'a rollback of some containers to Redis',
    isRoutine: false,
    async run(operator) {
      await onSome(operator, (each) => operator.runRedis(each));
      await pause(operator);
    },
  },
  growth: {
    name: 'an interrupted growth',
    isRoutine: false,
    async run(operator) {
      await operator.halt(operator.containers.at(-1)!);
      for (let count = 0; count < 2; count++) operator.scaleUp();
      await operator.world.pass(operator.world.prng.below(5_000));
      await onSome(operator, (each) => operator.halt(each));
      await operator.wipe(operator.containers[0]!);
      for (const container of operator.containers.slice(0, 2)) operator.world.start(container);
      await pause(operator);
      await stepsOf([...OUTAGES, ...CHANGES])(operator);
    },
  },
  olderCopy: {
    name: 'an older copy that runs by itself for a while',
    isRoutine: false,
    async run(operator) {
      const container = operator.world.prng.chance(0.7) ? operator.containers[0]! : anyOf(operator);
      operator.copy(container);
      await stepsOf([(same) => same.halt(container), (same) => same.world.start(container)])(operator);
      await onSome(operator, (each) => operator.halt(each));
      await operator.restore(container);
      operator.world.start(container);
      await pause(operator);
    },
  },
  formerVoter: {
    name: 'a sole voter that returns from a copy after its cluster has grown and replaced it',
    isRoutine: false,
    canHappen: ({ containers }) => containers.length === 2,
    async run(operator) {
      const { world, containers } = operator;
      const primary = containers[0]!;
      operator.copy(primary);
      operator.scaleUp();
      await world.pass(6_000);
      await operator.wipe(primary);
      world.start(primary);
      await world.pass(world.pick([3_000, 10_000]));
      await operator.restore(primary);
    },
  },
  load: {
    name: "a load of Redis's files that power losses interrupt",
    isRoutine: false,
    async run(operator) {
      const { world, containers } = operator;
      await operator.runRedis(containers[0]!);
      world.start(containers[0]!);
      await world.pass(2_000);
      world.crashChance = 0.05;
      await operator.followAdvice();
      await world.pass(2_000);
    },
  },
  loadAlone: {
    name: "a load of Redis's files while the replicas are down, which then serve without the primary",
    isRoutine: false,
    canHappen: hasThreeVoters,
    async run(operator) {
      const { world, containers } = operator;
      const [primary, ...replicas] = containers as [Container, ...Container[]];
      for (const replica of replicas) await operator.halt(replica);
      await operator.runRedis(primary);
      world.start(primary);
      await world.pass(2_000);
      await operator.followAdvice();
      await operator.halt(primary);
      for (const replica of replicas) world.start(replica);
      await world.pass(5_000);
    },
  },
  strays: {
    name: 'a second deployment at the same addresses, with stray replicas of the first',
    isRoutine: false,
    async run(operator) {
      const { world, containers } = operator;
      const strays = someOf(operator).filter(({ isPrimary }) => !isPrimary);
      for (const container of containers) await operator.remove(container);
      const fresh = containers.filter((each) => !strays.includes(each));
      for (const container of fresh) await operator.wipe(container);
      if (world.prng.chance(0.5)) await operator.runRedis(containers[0]!);
      for (const container of fresh) world.start(container);
      await world.pass(world.prng.below(5_000));
    },
  },
  movingReplica: {
    name: 'an empty primary, and an empty replica that keeps changing its address',
    isRoutine: false,
    canHappen: ({ containers, deployment }) => containers.length > 2 && deployment.settings.hasCount,
    async run(operator) {
      const { world, containers } = operator;
      for (const container of containers) await operator.remove(container);
      for (const container of containers.slice(0, 2)) {
        await operator.wipe(container);
        world.start(container);
      }
      const first = containers[1]!.ip;
      for (let count = 0; count < containers.length; count++) {
        await world.pass(world.prng.below(1_500));
        await operator.remove(containers[1]!);
        // It often returns to its first address.
        if (count % 2 === 1 && world.prng.chance(0.5) && world.containers.every(({ ip }) => ip !== first))
          containers[1]!.ip = first;
        world.start(containers[1]!);
      }
    },
  },
  outages: { name: 'outages', isRoutine: true, canHappen: hasOnlyRunning, run: stepsOf(OUTAGES) },
  recreation: {
    name: 'a recreation of all containers',
    isRoutine: true,
    async run(operator) {
      for (const container of operator.containers) await operator.remove(container);
    },
  },
  lostVolume: {
    name: 'one lost volume',
    isRoutine: true,
    canHappen: hasThreeVoters,
    async run(operator) {
      const container = anyOf(operator);
      if (operator.world.prng.chance(0.5)) await operator.remove(container);
      await operator.wipe(container);
      await pause(operator);
    },
  },
  emptyPrimary: {
    name: 'an empty primary that starts first, with a sign of replicas',
    isRoutine: true,
    canHappen: (operator, view) => {
      const { hasNames, hasSign, hasCount, replicasMin } = operator.deployment.settings;
      return hasThreeVoters(operator, view) && (hasNames || hasSign || hasCount || replicasMin > 0);
    },
    async run(operator) {
      const { world, containers } = operator;
      for (const container of containers) await operator.remove(container);
      await operator.wipe(containers[0]!);
      world.start(containers[0]!);
      await world.pass(world.prng.below(ROLLOUT_MS / 2));
    },
  },
  lostCache: {
    name: 'a cache that loses most volumes',
    isRoutine: true,
    canHappen: (operator, view) => operator.deployment.settings.isCache && hasOnlyRunning(operator, view),
    async run(operator) {
      const { world, containers } = operator;
      const lost = world.shuffled(containers).slice(1 + world.prng.below(Math.ceil(containers.length / 2)));
      for (const container of lost) await operator.wipe(container);
    },
  },
} satisfies Record<string, Incident>;
