import { createPrng, type Prng } from '../../../base/prng.ts';
import type { PeerMessage } from '../../../replication/net/transport.ts';
import { serverOf } from '../../../replication/raft/types.ts';
import { SimFailure } from '../failure.ts';
import type { OpenParts, SimMachine } from '../machine.ts';
import { reliableNetwork, type SimNetwork } from '../network.ts';
import { Scheduler } from '../scheduler.ts';
import { Transcript } from '../transcript.ts';
import type { WorldOptions } from '../world-options.ts';
import type { SimulatedCluster } from '../simulated-cluster.ts';
import { Clients } from './clients.ts';
import type { ClientStage, StageServer } from './client-stage.ts';

export const RELIABLE_NETWORK: WorldOptions['network'] = reliableNetwork(0.2, 1);

const WAIT_MS_MAX = 30_000;

/** The part of a cluster that a stage uses, for either engine. */
export type StageCluster<Machine extends SimMachine<OpenParts>, Server extends Machine & StageServer> = Omit<
  SimulatedCluster<Machine>,
  'servers'
> & { readonly servers: readonly Server[] };

export type MakeCluster<Cluster> = (scheduler: Scheduler, prng: Prng, transcript: Transcript) => Cluster;

/** A simulated cluster of either engine that a scenario controls, with all invariants checked throughout. */
export abstract class AnyStage<
  Machine extends SimMachine<OpenParts>,
  Server extends Machine & StageServer,
  Cluster extends StageCluster<Machine, Server>,
> implements ClientStage<Server> {
  readonly world: WorldOptions;
  readonly scheduler = new Scheduler();
  readonly cluster: Cluster;
  readonly clients: Clients<Server>;
  readonly prng: Prng;
  readonly #transcript: Transcript;

  constructor(
    seed: number,
    world: WorldOptions,
    onLine: ((line: string) => void) | null,
    makeCluster: MakeCluster<Cluster>,
  ) {
    this.world = world;
    const prng = createPrng(seed + 7_000_003);
    this.prng = createPrng(prng.uint32());
    this.#transcript = new Transcript(this.scheduler, onLine);
    const fork = (): Prng => createPrng(prng.uint32());
    this.cluster = makeCluster(this.scheduler, fork(), this.#transcript);
    this.clients = new Clients(this, fork());
  }

  get servers(): readonly Server[] {
    return this.cluster.servers;
  }

  get network(): SimNetwork {
    return this.cluster.network;
  }

  /** Returns the last lines of the trace. */
  transcript(): readonly string[] {
    return this.#transcript.tail();
  }

  /** A digest of all events so far. */
  get digest(): string {
    return this.#transcript.digest;
  }

  others(...servers: readonly Server[]): Server[] {
    return this.servers.filter((server) => !servers.includes(server));
  }

  startAll(): void {
    for (const machine of this.cluster.machines) machine.start();
  }

  run(durationMs: number): void {
    this.scheduler.runFor(durationMs);
  }

  /** Runs until the condition holds, and fails if that takes longer than `limitMs`. */
  until(what: string, holds: () => boolean, limitMs = WAIT_MS_MAX): void {
    if (!this.scheduler.runUntil(holds, this.scheduler.nowMs + limitMs))
      throw new SimFailure(`timed out after ${limitMs} ms waiting until ${what}`);
  }

  expect(holds: boolean, what: string): void {
    if (!holds) throw new SimFailure(`expected that ${what}`);
  }

  /** Waits for a leader or primary that is ready to serve requests. */
  abstract leader(among?: readonly Server[]): Server;

  /** Splits the network into these groups. */
  partition(...groups: readonly (readonly Machine[])[]): void {
    this.say(`partition ${groups.map((group) => `(${group.map(({ id }) => id).join(' ')})`).join(' ')}`);
    this.network.partition(...groups.map((group) => group.map(({ id }) => id)));
  }

  heal(): void {
    this.say('the network is healed');
    this.network.heal();
  }

  /**
   * Holds back matching messages from now on. The returned function stops that, and delivers or drops the
   * held messages.
   */
  hold(
    holds: (message: PeerMessage, from: number, to: number) => boolean,
  ): (then: 'deliver' | 'drop') => void {
    const { network } = this;
    const held: (() => void)[] = [];
    const send = network.send.bind(network);
    network.send = (from, to, message) => {
      if (!holds(message, from.machine, serverOf(to))) return send(from, to, message);
      held.push(() => send(from, to, message));
      return true;
    };
    return (then) => {
      network.send = send;
      if (then === 'drop') return;
      for (const release of held) release();
    };
  }

  say(text: string): void {
    this.#transcript.add(text);
  }

  /**
   * Heals the network and starts all machines, then checks that the servers converge and the clients saw nothing wrong.
   */
  finish(): void {
    this.clients.stop();
    this.heal();
    this.network.faults = RELIABLE_NETWORK;
    for (const machine of this.cluster.machines) {
      machine.process?.resume();
      machine.start();
    }
    this.until('all servers agree', () => this.isSettled(), 60_000);
    this.cluster.checkWhole();
    this.clients.check();
  }

  /** Whether all servers are up and agree, and no request is in flight. */
  protected abstract isSettled(): boolean;
}
