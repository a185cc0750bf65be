/**
 * Runs two to five containers through random starts, stops, kills, lost volumes, new addresses, partitions and changes of scale, while
 * clients write to all of them. Then the faults end, and the servers must form one cluster. The seed determines everything.
 */
import { createPrng, type Prng } from '#dist/base/prng.js';
import { contains, type Entry, type RaftNode } from './abstract-raft.ts';
import { Container, PRIMARY, RULES, type Rules, type Surroundings } from './container.ts';
import { Guarantees, Violation } from './guarantees.ts';

const STEP_MS = 100;
const SERVERS_MAX = 5;
/** Longer than the time after which a server that cannot join starts over. */
const CONVERGING_MS = 60_000;

export interface Outcome {
  readonly failure: string | null;
  readonly exemption: string | null;
  /** The numbers of writes that the guarantees cover, and of those in the window. */
  readonly acknowledgedCount: number;
  readonly windowCount: number;
  readonly trace: readonly string[];
}

class World implements Surroundings {
  nowMs = 0;
  readonly prng: Prng;
  readonly rules: Rules;
  readonly replicasMin: number;
  readonly trace: string[] = [];
  readonly guarantees: Guarantees;
  readonly #containers: readonly Container[];
  /** How many of the containers the deployment has. */
  #scale: number;
  #cutOff = new Set<Container>();
  #clusterCount = 0;
  #pending: {
    readonly write: Entry;
    readonly node: RaftNode;
    readonly server: Container;
    readonly run: unknown;
  }[] = [];

  constructor(seed: number, rules: Rules) {
    const prng = (this.prng = createPrng(seed));
    this.rules = rules;
    this.#scale = 2 + prng.below(SERVERS_MAX - 1);
    this.replicasMin = prng.chance(0.5) ? 0 : 1 + prng.below(Math.min(2, this.#scale - 1));
    // Compose files announce no names, and charts those of the replicas or of all servers.
    const firstNamed = this.#pick([SERVERS_MAX, SERVERS_MAX, 1, 0]);
    const copy = prng.chance(0.2) ? 1 + prng.below(SERVERS_MAX - 1) : null;
    this.#containers = Array.from(
      { length: SERVERS_MAX },
      (_, at) => new Container(this, `redis-${at}`, { announcesName: at >= firstNamed, isCopy: at === copy }),
    );
    this.guarantees = new Guarantees(this.#containers, this.replicasMin);
    this.trace.push(JSON.stringify({ scale: this.#scale, replicasMin: this.replicasMin, firstNamed, copy }));
  }

  get #deployed(): Container[] {
    return this.#containers.slice(0, this.#scale);
  }

  reach(from: Container, address: string): Container | undefined {
    return this.#containers.find(
      (each) => (each.ip === address || each.name === address) && this.#canReach(from, each),
    );
  }

  newClusterId(): string {
    return `cluster-${++this.#clusterCount}`;
  }

  note({ name }: Container, event: string): void {
    this.#note(`${name} ${event}`);
  }

  onFounded(container: Container): void {
    this.note(container, `founds ${container.node.clusterId}`);
    this.guarantees.onFounded(container);
  }

  onRecovered(container: Container, former: RaftNode): void {
    this.guarantees.onRecovered(container, former);
  }

  onDiscarded(container: Container, node: RaftNode, isArchived: boolean): void {
    this.guarantees.onDiscarded(container, node, isArchived);
  }

  run(): void {
    const { prng } = this;
    for (const container of this.#deployed.toSorted(() => prng.float() - 0.5)) {
      this.#start(container, container.name === PRIMARY && prng.chance(0.5));
      this.#pass(prng.below(1_000));
    }
    for (let left = 1 + prng.below(20); left > 0; left--) {
      this.#pass(this.#pick([0, prng.below(1_000), prng.below(5_000), prng.below(5_000)]));
      this.#pick(this.#faults)(this.#pick(this.#deployed));
    }
    this.#pass(prng.below(3_000));
    this.#converge();
  }

  readonly #faults: readonly ((container: Container) => void)[] = [
    (container) => this.#start(container),
    () => this.#startAll(),
    () => this.#startAll(),
    (container) => this.#end(container, 'stop'),
    (container) => this.#end(container, 'kill'),
    (container) => this.#wipe(container),
    () => this.#wipe(this.#containers[0] as Container),
    () => this.#recreateAll(),
    (container) => {
      this.#partition([this.#containers[0] as Container, ...(this.prng.chance(0.5) ? [container] : [])]);
      this.#wipe(this.#containers[0] as Container);
    },
    () => this.#partition(this.#deployed.filter(() => this.prng.chance(0.4))),
    () => this.#partition([]),
    () => this.#scaleUp(),
    () => this.#scaleDown(),
    () => (this.prng.chance(0.3) ? this.#idle() : undefined),
  ];

  #note(event: string): void {
    this.trace.push(`${(this.nowMs / 1_000).toFixed(1)} s: ${event}`);
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.prng.below(choices.length)] as T;
  }

  #canReach(from: Container, to: Container): boolean {
    return from !== to && from.isOpen && to.isOpen && this.#cutOff.has(from) === this.#cutOff.has(to);
  }

  /** It gets a free address, which can be one that another container has had. */
  #start(container: Container, hasRedisFiles = false): void {
    if (container.run !== null) return;
    const free = Array.from({ length: 4 * SERVERS_MAX }, (_, at) => `10.0.0.${at + 1}`).filter(
      (ip) => !this.#containers.some((each) => each.run !== null && each.ip === ip),
    );
    const ip = free.includes(container.ip) && this.prng.chance(0.3) ? container.ip : this.#pick(free);
    this.note(container, `starts at ${ip}`);
    container.start(ip, hasRedisFiles);
  }

  #startAll(): void {
    for (const container of this.#deployed) this.#start(container);
  }

  #end(container: Container, how: 'stop' | 'kill'): void {
    if (container.run === null) return;
    this.note(container, how === 'stop' ? 'gets SIGTERM' : 'is killed');
    container[how]();
  }

  /** Most losses leave enough data for the guarantees, so that the rest of the run can check them. */
  #wipe(container: Container): void {
    const others = this.#deployed.filter((each) => each !== container);
    const isTolerated =
      this.guarantees.hasQuorum(others) || this.guarantees.survivorOf(container, others) !== undefined;
    if (container.volume === null || !(isTolerated || this.prng.chance(0.1))) return;
    this.#end(container, 'kill');
    this.note(container, 'loses its volume');
    this.guarantees.onLoss(container, others);
    container.volume = null;
    if (this.prng.chance(0.7)) this.#start(container);
  }

  #recreateAll(): void {
    for (const container of this.#deployed) this.#end(container, 'kill');
    if (this.prng.chance(0.3)) this.#wipe(this.#pick(this.#deployed));
    this.#startAll();
  }

  #partition(cutOff: readonly Container[]): void {
    if (cutOff.length + this.#cutOff.size > 0)
      this.#note(`cut off: ${cutOff.map(({ name }) => name).join(', ') || 'none'}`);
    this.#cutOff = new Set(cutOff);
  }

  #scaleUp(): void {
    if (this.#scale < SERVERS_MAX) this.#start(this.#containers[this.#scale++] as Container);
  }

  /** The container stays in the deployment if a quorum needs it. Its volume can return with it. */
  #scaleDown(): void {
    const [last, others] = [this.#deployed.at(-1) as Container, this.#deployed.slice(0, -1)];
    if (others.length < Math.max(2, this.replicasMin + 1)) return;
    this.#end(last, 'stop');
    while (last.run !== null) this.#pass(STEP_MS);
    if (!this.guarantees.hasQuorum(others)) return;
    this.note(last, 'is scaled away');
    this.#scale--;
    if (this.prng.chance(0.5)) last.volume = null;
  }

  /** Over ten minutes pass, in long steps once the servers have settled. */
  #idle(): void {
    this.#note('eleven minutes begin');
    this.#pass(5_000);
    for (let left = 33; left > 0; left--) this.#step(20_000);
  }

  #converge(): void {
    this.#note('the faults end');
    this.#partition([]);
    const { guarantees } = this;
    const endMs = this.nowMs + CONVERGING_MS;
    for (let stableSteps = 0; stableSteps < 20 && guarantees.exemption === null; this.#step(STEP_MS)) {
      this.#startAll();
      const obstacle = guarantees.obstacle(this.#deployed);
      // A follower learns of the latest write a moment after its client.
      stableSteps = obstacle === null ? stableSteps + 1 : obstacle.includes('lacks') ? stableSteps : 0;
      if (this.nowMs > endMs) throw new Violation(`the servers do not converge: ${obstacle}`);
    }
  }

  #pass(ms: number): void {
    for (let left = ms; left > 0; left -= STEP_MS) this.#step(STEP_MS);
  }

  #step(ms: number): void {
    this.nowMs += ms;
    const open = this.#containers.filter(({ isOpen }) => isOpen);
    for (const container of open) [container.peers, container.node.peers] = [[], []];
    for (const [at, a] of open.entries())
      for (const b of open.slice(0, at))
        if (a.admits(b) && b.admits(a) && this.#canReach(a, b) && (a.dials(b) || b.dials(a))) {
          a.connect(b);
          b.connect(a);
        }
    this.guarantees.observe(this.nowMs, (each) => this.reach(each, PRIMARY) !== undefined);
    const server = open.length > 0 ? this.#pick(open) : undefined;
    const write = server?.write();
    if (server !== undefined && write != null)
      this.#pending.push({ write, node: server.node, server, run: server.run });
    const first = this.prng.below(SERVERS_MAX);
    for (const container of [...open.slice(first), ...open.slice(0, first)]) {
      if (container.isOpen) container.step();
      this.#acknowledge();
    }
  }

  /** A client gets its reply when the server that it has asked knows of the commit. */
  #acknowledge(): void {
    this.#pending = this.#pending.filter(({ write, node, server, run }) => {
      if (server.run !== run || node.committed.index < write.index) return server.run === run;
      if (contains(node.committed, write)) this.guarantees.onAcknowledged(node, write, this.nowMs);
      return false;
    });
  }
}

export function simulate(seed: number, bug: Partial<Rules> = {}): Outcome {
  const world = new World(seed, { ...RULES, ...bug });
  let failure: string | null = null;
  try {
    world.run();
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    failure = error.message;
  }
  const { exemption, acknowledgedCount, windowCount } = world.guarantees;
  return { failure, exemption, acknowledgedCount, windowCount, trace: world.trace };
}
