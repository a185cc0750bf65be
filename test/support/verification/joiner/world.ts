/** The deployments of one simulation, their clients, and the passing of time. */
import { createPrng, type Prng } from '#dist/base/prng.js';
import { SimFailure } from '#dist/verification/sim/failure.js';
import { Scheduler } from '#dist/verification/sim/scheduler.js';
import { Container, type Deployment, type Settings, type Surroundings } from './container.ts';
import { Ledger, type Write } from './ledger.ts';
import { Network } from './network.ts';
import { Sentinel } from './sentinel.ts';
import { QUEUE_MS_MAX, type Server } from './server.ts';

/** Few enough that containers often get each other's. */
const ADDRESSES = Array.from({ length: 12 }, (_, at) => `10.0.0.${at + 1}`);

interface Healed {
  readonly replaced: string;
  readonly atMs: number;
}

/** A callback for the next tick runs only when no microtask is left. */
const microtasks = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve));

export class World implements Surroundings {
  readonly scheduler = new Scheduler();
  readonly prng: Prng;
  readonly network: Network;
  readonly ledger: Ledger;
  readonly deployments: Deployment[] = [];
  /** Includes those that have been scaled away. */
  readonly containers: Container[] = [];
  /** Only a world with one deployment has these. */
  readonly sentinels: Sentinel[] = [];
  readonly transcript: string[] = [];
  /** How often each event has happened, for the coverage of a test. */
  readonly counts = new Map<string, number>();
  crashChance = 0;
  /** When an operator has last brought back a volume that the servers could not know of. */
  revivedMs = -Infinity;
  /** The clusters that have acknowledged a write. */
  readonly #used = new Set<string>();
  /** The clusters that a server has recovered without a command. */
  readonly #healed = new Map<string, Healed>();
  /** When the process that has founded each cluster was started. */
  readonly #foundedMs = new Map<string, number>();
  #failure: { readonly error: unknown } | null = null;

  constructor(seed: number) {
    this.prng = createPrng(seed);
    this.network = new Network(createPrng(this.prng.uint32()), this.pick([0.5, 3, 20]));
    this.ledger = new Ledger(
      () => this.containers,
      () => this.scheduler.nowMs,
    );
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.prng.below(items.length)]!;
  }

  shuffled<Item>(items: readonly Item[]): Item[] {
    const rest = [...items];
    return items.flatMap(() => rest.splice(this.prng.below(rest.length), 1));
  }

  count(event: string): void {
    this.counts.set(event, (this.counts.get(event) ?? 0) + 1);
  }

  log({ name }: { readonly name: string }, text: string): void {
    this.transcript.push(`${(this.scheduler.nowMs / 1_000).toFixed(3)} ${name}: ${text}`);
    if (text.includes('continue alone')) this.count('a server takes over');
    const container = text.includes('cache') && this.containers.find((each) => each.name === name);
    if (container && container.server !== null && /replaced this server's cache|cache can lack/.test(text))
      this.ledger.onCacheReport(container, container.server, !text.includes('can lack'));
  }

  fail(error: unknown): void {
    this.#failure ??= { error };
  }

  deploy(name: string, settings: Settings, size: number, sentinels = 0): Deployment {
    const deployment: Deployment = { name, settings, containers: [] };
    this.deployments.push(deployment);
    this.log(deployment, `${size} servers with ${JSON.stringify(settings)}`);
    for (let count = 0; count < size; count++) this.addContainer(deployment);
    for (let count = 0; count < sentinels; count++)
      this.sentinels.push(new Sentinel(this, deployment, `${name}-sentinel-${count}`));
    return deployment;
  }

  /** Like a StatefulSet, this reuses the name and the volume of a container that was scaled away. */
  addContainer(deployment: Deployment): Container {
    const name = `${deployment.name}-${deployment.containers.length}`;
    let container = this.containers.find((each) => each.name === name);
    if (container === undefined) {
      container = new Container(this, deployment, name);
      this.containers.push(container);
      this.network.machines.push(container);
    } else this.revivedMs = this.scheduler.nowMs;
    deployment.containers.push(container);
    return container;
  }

  /** Creates the container if necessary, with any free address. */
  start(container: Container): void {
    container.ip ??= this.pick(ADDRESSES.filter((ip) => !this.containers.some((each) => each.ip === ip)));
    container.start();
  }

  /** Runs the events of this time, and throws the first failure. */
  async pass(ms: number): Promise<void> {
    const { scheduler } = this;
    let isOver = false;
    scheduler.schedule(ms, () => (isOver = true));
    do await microtasks();
    while (this.#failure === null && !isOver && scheduler.step());
    if (this.#failure !== null) throw this.#failure.error;
  }

  /** Returns whether the condition has held within this time. */
  async until(condition: () => boolean, msMax: number, everyMs = 250): Promise<boolean> {
    for (let ms = 0; !condition(); ms += everyMs) {
      if (ms >= msMax) return false;
      await this.pass(everyMs);
    }
    return true;
  }

  /** Waits for a server's promise, which never settles if its process ends. */
  async outcomeOf<Result>(promise: Promise<Result>, msMax: number): Promise<Result | undefined> {
    let outcome: { readonly result: Result | undefined } | undefined;
    promise.then(
      (result) => (outcome = { result }),
      () => (outcome = { result: undefined }),
    );
    await this.pass(0);
    await this.until(() => outcome !== undefined, msMax, 50);
    return outcome?.result;
  }

  startClients(everyMs: number): void {
    this.scheduler.schedule(2 * everyMs * this.prng.float(), () => {
      this.send(this.pick(this.containers));
      this.startClients(everyMs);
    });
  }

  /** Returns null if the server refuses or delays the write. */
  send(container: Container): Write | null {
    const { serving: server, deployment } = container;
    if (server !== null && this.sentinels.length > 0) this.#read(container, server);
    if (server === null || server.goodReplicas < deployment.settings.replicasMin) return null;
    const write = this.ledger.add(deployment, server.clusterId);
    server.process.after(this.prng.float() * QUEUE_MS_MAX, () => {
      if (server.isStopped) return;
      container.write(server, [write.id], (isAcknowledged) => {
        write.isAcknowledged = isAcknowledged;
        if (!isAcknowledged) return;
        this.log(container, `acknowledges write ${write.id} in ${server.clusterId.slice(0, 4)}`);
        this.#judge(() => this.#checkOneCluster(write, container, server));
      });
    });
    return write;
  }

  /** A read must see every earlier write of its cluster, unless a volume has returned from an older copy. */
  #read(container: Container, server: Server): void {
    const { process, parts, clusterId } = server;
    if (this.counts.has('restore a copy')) return;
    const earlier = this.ledger.writes.filter((each) => each.isAcknowledged && each.clusterId === clusterId);
    parts.replica.readBarrier(process.clock.monotonicMs() + 2_000, ({ ok }) => {
      const missing =
        ok && process.alive ? earlier.find(({ id }) => parts.machine.get(`${id}`) === undefined) : undefined;
      if (missing !== undefined)
        this.fail(new SimFailure(`${container.name} serves a read without write ${missing.id}`));
    });
  }

  /** Whether one of these servers acknowledges a write now. */
  async acknowledges(containers: readonly Container[]): Promise<boolean> {
    const writes = containers.flatMap((each) => this.send(each) ?? []);
    await this.pass(250);
    return this.until(
      () => writes.some(({ isAcknowledged }) => isAcknowledged),
      writes.length === 0 ? 0 : 1_000,
    );
  }

  /** Allows for ten seconds of starts and elections. */
  async servesSoon(containers: readonly Container[]): Promise<boolean> {
    for (let attempt = 0; attempt < 40; attempt++) if (await this.acknowledges(containers)) return true;
    return false;
  }

  onOpened(container: Container): void {
    const { server, startedMs } = container;
    this.ledger.released.delete(container);
    this.onClosing(container);
    if (server !== null && !this.#foundedMs.has(server.clusterId))
      this.#foundedMs.set(server.clusterId, startedMs);
  }

  onCrash(container: Container): void {
    this.ledger.onCrash(container);
  }

  onClosing(container: Container): void {
    this.#judge(() => this.ledger.observe(container));
  }

  onPowerLoss(): void {
    this.ledger.forfeitDestroyed();
  }

  onGiveUp(container: Container): void {
    this.#judge(() => this.ledger.onGiveUp(container));
  }

  onHealed({ server }: Container): void {
    const replaced = server?.formerClusterIds.at(-1);
    if (server === null || replaced === undefined) return;
    this.count('a server recovers by itself');
    this.#healed.set(server.clusterId, { replaced, atMs: this.scheduler.nowMs });
  }

  /** A write at this moment is still in flight when the server decides to give up its data. */
  onClaim(container: Container): void {
    if (this.prng.chance(0.5)) this.send(container);
  }

  #judge(check: () => void): void {
    try {
      check();
    } catch (error) {
      this.fail(error);
    }
  }

  #checkOneCluster({ clusterId, sentMs }: Write, container: Container, server: Server): void {
    const own = this.#healed.get(clusterId);
    for (const [other, { replaced, atMs }] of this.#healed) {
      const isRival = replaced === clusterId || (replaced === own?.replaced && own.atMs < atMs);
      if (isRival && other !== clusterId && sentMs > atMs && this.revivedMs < (own?.atMs ?? atMs) - 10_000)
        throw new SimFailure(
          `${container.name} acknowledges a write in a second cluster, beside a healed one`,
        );
    }
    if (this.#used.has(clusterId)) return;
    this.#used.add(clusterId);
    const { deployment, volume } = container;
    const isFounded = server.formerClusterIds.length + volume.member.replaces.length === 0;
    if (!deployment.settings.hasCount || !isFounded) return;
    const foundedMs = this.#foundedMs.get(clusterId) ?? 0;
    const isEarlier = (id: number): boolean => {
      const write = this.ledger.writes[id]!;
      return write.isAcknowledged && write.clusterId !== '' && write.clusterId !== clusterId;
    };
    const holder = deployment.containers.find(
      (each) =>
        each.volume.member.stage === 'member' &&
        each.volume.member.clusterId !== clusterId &&
        [...this.ledger.dataOf(each)].some(isEarlier),
    );
    if (holder !== undefined && this.revivedMs < foundedMs)
      throw new SimFailure(
        `${container.name} acknowledges a write in a second cluster, beside that of ${holder.name}`,
      );
  }
}
