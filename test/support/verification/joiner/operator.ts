/** What an operator does to a deployment, and the commands that its messages name. */
import { isAlone, objectionTo, type Peer } from '#dist/operations/recover/checks.js';
import type { Survivor } from '#dist/server/recovery/survivor.js';
import type { Container, Deployment } from './container.ts';
import { writeDump, type Dump } from './redis-files.ts';
import type { Server } from './server.ts';
import type { World } from './world.ts';

const SIZE_MAX = 5;

export class Operator {
  readonly world: World;
  readonly deployment: Deployment;
  /** The volumes that were changed or removed since the deployment was last whole. */
  readonly touched = new Set<Container>();
  /** Whether a command has changed something since then. */
  hasCommanded = false;
  readonly #copies = new Map<Container, Map<string, Uint8Array>[]>();
  #stamp = 0;

  constructor(world: World, deployment: Deployment) {
    this.world = world;
    this.deployment = deployment;
  }

  get containers(): Container[] {
    return this.deployment.containers;
  }

  /** Ends the process in any way. */
  async halt(container: Container): Promise<void> {
    if (container.host === null) return;
    const how = this.world.pick(['stop', 'signal', 'signal', 'power'] as const);
    this.#note(container, { stop: 'stop', signal: 'kill', power: 'power loss' }[how]);
    this.world.ledger.observe(container);
    if (how !== 'stop') return container.kill(how);
    container.stop();
    await this.world.until(() => container.host === null, 2_000, 50);
    container.kill('signal');
  }

  /** The next start has another address. */
  async remove(container: Container): Promise<void> {
    await this.halt(container);
    this.#note(container, 'remove the container');
    container.ip = null;
  }

  async wipe(container: Container): Promise<void> {
    await this.#changeVolume(container, 'wipe', 'wipe', () => container.disk.wipe());
  }

  /** Takes a snapshot of a volume, as a storage system does while the server runs. */
  copy(container: Container): void {
    this.#note(container, 'copy the volume');
    this.#copies.set(container, [...(this.#copies.get(container) ?? []), container.disk.image()]);
  }

  forgetCopies(container: Container): void {
    this.#copies.delete(container);
  }

  async restore(container: Container): Promise<void> {
    const copies = this.#copies.get(container);
    if (copies === undefined) return;
    await this.#changeVolume(container, 'restore', 'restore a copy', () => {
      container.disk.wipe();
      container.disk.load(this.world.pick(copies));
    });
    this.world.revivedMs = this.world.scheduler.nowMs;
  }

  /** Redis loads its files, and can acknowledge a write. */
  runRedis(container: Container): Promise<void> {
    return this.#writeDump(container, 'run Redis', () => {
      const { ledger, prng } = this.world;
      const before = container.dump?.writes ?? [];
      if (prng.chance(0.3)) return { writes: before };
      const write = ledger.add(this.deployment, '');
      // The configuration of a cache says that its files do not matter.
      write.isAcknowledged = !this.deployment.settings.isCache;
      return { writes: [...before, write.id] };
    });
  }

  /** Copies the dump of another volume, or one with the older half of the writes. */
  copyDump(container: Container, from = this.world.pick(this.containers)): Promise<void> {
    return this.#writeDump(container, 'copy a dump in', () => {
      const own = this.world.ledger.writes.filter(({ deployment }) => deployment === this.deployment);
      return from.dump ?? { writes: own.slice(0, own.length / 2).map(({ id }) => id) };
    });
  }

  partition(): void {
    for (const container of this.containers) container.side = this.world.prng.below(2);
    this.#note(this.deployment, 'partition', this.containers.map(({ side }) => side).join(''));
  }

  scaleUp(): void {
    if (this.containers.length === SIZE_MAX) return;
    const container = this.world.addContainer(this.deployment);
    this.#note(container, 'scale up');
    // The primary's KVRAFT_REPLICAS is too low until its next start.
    this.world.revivedMs = this.world.scheduler.nowMs;
    this.world.start(container);
  }

  async scaleDown(): Promise<void> {
    if (this.containers.length <= 1 + this.deployment.settings.replicasMin) return;
    const container = this.containers.at(-1)!;
    await this.remove(container);
    this.#note(container, 'scale down');
    this.containers.pop();
    this.touched.add(container);
    this.world.ledger.onScaledAway(container);
    if (this.world.prng.chance(0.5)) await this.wipe(container);
    // The primary gets the new value of KVRAFT_REPLICAS.
    if (this.deployment.settings.hasCount) await this.halt(this.containers[0]!);
  }

  /** Ends the partitions, and starts all containers in any order. */
  async startAll(gapMsMax: number): Promise<void> {
    const { world } = this;
    for (const container of this.containers) container.side = 0;
    for (const sentinel of world.sentinels) {
      Object.assign(sentinel, { sides: [0, 1], isDiskFull: false });
      sentinel.start();
    }
    for (const container of world.shuffled(this.containers)) {
      if (container.host !== null) continue;
      world.start(container);
      await world.pass(world.prng.below(gapMsMax));
    }
  }

  /** Runs one command that a message names. Returns false if there is none, or all are refused. */
  async followAdvice(): Promise<boolean> {
    const named = (pattern: RegExp): Container[] =>
      this.world.shuffled(this.containers.filter(({ messages }) => pattern.test(messages)));
    const settle = (container: Container) => () => this.#settle(container);
    const givesUp = named(/give that cluster up/);
    const commands = [
      ...named(/kvraft settle/).flatMap((each) => (givesUp.includes(each) ? [] : settle(each))),
      ...named(/kvraft recover \d/).map((each) => () => this.#recover(each)),
    ];
    // A server that is still about to find its cluster names these too, so they are the last resort.
    const hasData = (each: Container): boolean => each.volume.member.stage === 'member';
    const isInvitationLeft = !this.containers.some(hasData) || this.world.prng.chance(0.1);
    for (const command of [
      ...this.world.shuffled(commands),
      ...(isInvitationLeft ? givesUp.map(settle) : []),
    ])
      if (await command()) return (this.hasCommanded = true);
    return false;
  }

  async #settle(container: Container): Promise<boolean> {
    const { world } = this;
    const { server } = container;
    const source = server?.replication;
    if (source == null || server?.isOpen !== true) return false;
    const found = await world.outcomeOf(source.settle({}), 0);
    if (found?.gives == null || container.server?.replication !== source) return false;
    const loadsFiles = found.canLoadFiles && world.prng.chance(0.5);
    this.#note(container, `kvraft settle gives up the ${loadsFiles ? 'cluster' : found.gives}`);
    if (loadsFiles) world.ledger.released.add(container);
    else if (found.gives !== 'invitation') world.ledger.forfeit(container.changedDump?.writes ?? []);
    if (found.gives === 'data') world.ledger.released.add(container);
    const { clusterId, others } = server;
    await world.outcomeOf(source.settle({ conflict: found.conflict, loadsFiles }), 0);
    if (loadsFiles)
      await this.#replaceOthers(
        container,
        clusterId,
        others.map(({ machine }) => machine as Container),
      );
    return true;
  }

  /** The rest of `kvraft settle --keep files`, which an operator can interrupt. */
  async #replaceOthers(container: Container, replaces: string, others: readonly Container[]): Promise<void> {
    const { world } = this;
    const isLoaded = (): boolean =>
      container.server?.isOpen === true && container.server.clusterId !== replaces;
    const hasLoaded = await world.until(isLoaded, 5_000, 50);
    if (!hasLoaded) return;
    world.ledger.onLoadEnded(replaces);
    if (world.prng.chance(0.3)) return;
    const { clusterId, serverId } = container.server!;
    const { name, ip, deployment } = container;
    const successor = {
      replaces,
      clusterId,
      serverId,
      host: deployment.settings.hasNames ? name : ip!,
      port: 6_379,
    };
    for (const other of others) {
      if (other.server?.isOpen !== true || other.server.clusterId !== replaces) continue;
      this.#note(other, 'kvraft settle replaces the data');
      world.ledger.released.add(other);
      await world.outcomeOf(other.server.replication!.settle({ successor }), 0);
    }
  }

  async #recover(container: Container): Promise<boolean> {
    const { world } = this;
    const { server } = container;
    if (server?.isOpen !== true) return false;
    const ask = async (peer: Server): Promise<Peer> => {
      const isServing = (await peer.transport.answer({ ask: 'serving' })) as boolean;
      const survivor = (await peer.transport.answer({ ask: 'survivor' })) as Survivor;
      return { ...peer.context.status(), isServing, survivor };
    };
    const peers = await world.outcomeOf(Promise.all([server, ...server.others].map(ask)), 2_000);
    if (peers === undefined || !server.isOpen) return false;
    const own = peers[0]!.survivor!;
    const objection =
      own.lastIndex === 0 || isAlone(own) ? 'no need' : objectionTo({ own, peers, monitors: [], silent: [] });
    if (objection !== null) {
      world.log(container, `kvraft recover is refused: ${objection}`);
      const better = server.others.find(({ serverId }) =>
        objection.includes(`recover server ${serverId} instead`),
      );
      return better !== undefined && this.#recover(better.machine as Container);
    }
    this.#note(container, 'kvraft recover');
    world.ledger.onRecovery(container, server);
    await world.outcomeOf(container.run!.server.recover(), 2_000);
    return true;
  }

  async #writeDump(container: Container, what: string, dump: () => Pick<Dump, 'writes'>): Promise<void> {
    await this.halt(container);
    const { member, isLoaded } = container.volume;
    // A server that has never had a replica settles this with --use-data, before the joiner runs.
    if (member.stage === 'alone' && isLoaded) return;
    const stamp = `${++this.#stamp}`;
    await this.#changeVolume(container, 'files', what, () =>
      writeDump(container.disk.peek(), { hash: stamp, ...dump(), stamp }),
    );
  }

  async #changeVolume(
    container: Container,
    kind: 'wipe' | 'restore' | 'files',
    what: string,
    change: () => void,
  ): Promise<void> {
    if (container.host !== null) await this.halt(container);
    this.#note(container, what);
    this.touched.add(container);
    this.world.ledger.changeVolume(container, change, kind);
  }

  #note(target: { readonly name: string }, event: string, details = ''): void {
    this.world.count(event);
    this.world.log(target, `== ${event} ${details}`);
  }
}
