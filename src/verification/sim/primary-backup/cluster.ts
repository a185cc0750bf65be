import { createPrng, type Prng } from '../../../base/prng.ts';
import { isServerMessage, type PeerMessage } from '../../../replication/net/transport.ts';
import { PrimaryBackupInvariants } from '../../invariants/primary-backup.ts';
import type { ViewState } from '../../../replication/primary-backup/view-state.ts';
import { VIEW_SERVER_IDS_FROM } from '../../../replication/replica/members/view-server-ids.ts';
import type { Position } from '../../../storage/store/store.ts';
import { describePeerMessage } from '../describe-message.ts';
import { guarded, SimFailure } from '../failure.ts';
import type { MachineEvents, OpenParts, SimMachine } from '../machine.ts';
import { SimNetwork } from '../network.ts';
import type { Scheduler } from '../scheduler.ts';
import type { Transcript } from '../transcript.ts';
import { peerWireFormat } from '../wire-format.ts';
import type { FaultKind } from '../world-options.ts';
import type { SimulatedCluster } from '../simulated-cluster.ts';
import { ViewServerMachine, PrimaryBackupMachine, type AnyMachine } from './machines.ts';
import type { PrimaryBackupWorldOptions } from './world-options.ts';

const RESTART_MS_MAX = 300;

type Machine = SimMachine<OpenParts>;

/** The servers, monitors and network of one primary-backup simulation. All invariants are checked after every event. */
export class PrimaryBackupCluster implements MachineEvents<Machine>, SimulatedCluster<AnyMachine> {
  readonly network: SimNetwork;
  readonly servers: readonly PrimaryBackupMachine[];
  readonly viewServers: readonly ViewServerMachine[];
  readonly machines: readonly AnyMachine[];
  readonly held = new Set<number>();
  readonly #scheduler: Scheduler;
  readonly #prng: Prng;
  readonly #transcript: Transcript;
  readonly #invariants = new PrimaryBackupInvariants();
  /** The state hash at each index, as computed by the first server that applied it. */
  readonly #states = new Map<
    number,
    { readonly view: number; readonly hash: string; readonly server: number }
  >();
  #deaths = 0;

  constructor(world: PrimaryBackupWorldOptions, scheduler: Scheduler, prng: Prng, transcript: Transcript) {
    this.#scheduler = scheduler;
    this.#prng = prng;
    this.#transcript = transcript;
    const fork = (): Prng => createPrng(prng.uint32());
    this.network = new SimNetwork(scheduler, fork(), peerWireFormat(), world.network);
    this.network.onDelivery = (from, to, message, checksum) =>
      transcript.addLater(checksum, () => describePeerMessage(from, to, message));
    const serverIds = Array.from({ length: world.servers }, (_, id) => id);
    const viewServerIds = Array.from({ length: world.viewServers }, (_, i) => VIEW_SERVER_IDS_FROM + i);
    const options = (serverId: number): ConstructorParameters<typeof PrimaryBackupMachine>[0] => ({
      serverId,
      serverIds,
      viewServerIds,
      timings: { pingIntervalMs: world.pingIntervalMs, deadPings: world.deadPings },
      world,
      scheduler,
      network: this.network,
      prng: fork(),
      events: this,
    });
    this.servers = serverIds.map((id) => new PrimaryBackupMachine(options(id)));
    this.viewServers = viewServerIds.map((id) => new ViewServerMachine(options(id)));
    this.machines = [...this.servers, ...this.viewServers];
  }

  get commitIndex(): number {
    return this.#invariants.commitIndex;
  }

  get counts(): Record<string, number> {
    return { deaths: this.#deaths, views: this.views()?.view.number ?? 0 };
  }

  /** Returns the latest view state that any running monitor has applied. */
  views(): ViewState | null {
    const states = this.viewServers.flatMap(({ open }) => (open === null ? [] : [open.machine.state]));
    return states.reduce<ViewState | null>(
      (latest, state) => (latest === null || state.view.number >= latest.view.number ? state : latest),
      null,
    );
  }

  /** The running primary of the highest view. */
  leader(): PrimaryBackupMachine | null {
    const leaders = this.servers.filter(({ leads }) => leads);
    leaders.sort((a, b) => viewOf(b) - viewOf(a));
    return leaders[0] ?? null;
  }

  startAfter(machine: Machine, delayMs: number): void {
    this.#scheduler.schedule(delayMs, () => {
      if (!this.held.has(machine.id)) machine.start();
    });
  }

  special(kind: FaultKind): string | null {
    const leader = kind === 'hand-over' ? this.leader() : null;
    if (leader === null) return null;
    leader.run(() => leader.open?.replica.handOver());
    // A primary hands over only during shutdown, so stop it.
    this.#scheduler.schedule(this.#prng.below(RESTART_MS_MAX), () => leader.stop());
    return `by ${leader.id}`;
  }

  /** Returns all machines, because any one of them may hold the only copy of the data. */
  core(): readonly AnyMachine[] {
    return this.machines;
  }

  isWhole(): boolean {
    const roles = this.servers.map(({ open }) => open?.replica.node.viewRole);
    const indexes = this.servers.flatMap(({ open }) => [
      open?.store.position.index ?? -1,
      open?.replica.node.commitIndex ?? -2,
    ]);
    const backups = this.servers.length > 1 ? 1 : 0;
    return (
      this.leader()?.open?.replica.node.sync === (backups > 0 ? 'in-sync' : 'alone') &&
      roles.filter((role) => role === 'backup').length === backups &&
      new Set(indexes).size === 1
    );
  }

  checkWhole(): void {
    for (const { open, id } of this.servers) {
      if (open !== null) this.#checkState(id, open.store.position, open.machine.stateHash());
    }
  }

  // The MachineEvents interface.

  started(machine: Machine): void {
    if (!(machine instanceof PrimaryBackupMachine) || machine.open === null) return;
    const { node } = machine.open.replica;
    const { term, lastIndex } = machine.promised;
    this.log(machine, `started in v${node.term} with log ${node.firstIndex}..${node.lastIndex}`);
    if (node.term < term || node.lastIndex < lastIndex)
      this.fail(`server ${machine.id} lost durable state: v${term} last ${lastIndex}`);
    guarded(() => this.#invariants.restarted(node));
    this.#checkState(machine.id, machine.open.store.position, machine.open.machine.stateHash());
  }

  observe(machine: Machine): void {
    guarded(() => {
      if (machine instanceof ViewServerMachine) {
        if (machine.open !== null) this.#invariants.observeViews(machine.open.machine.state);
      } else if (machine instanceof PrimaryBackupMachine && machine.open !== null) {
        this.#invariants.observe(machine.open.replica.node);
      }
    });
  }

  ended(machine: Machine, reason: string, ownAccord: boolean): void {
    this.log(machine, `exited: ${reason}`);
    if (!ownAccord) return;
    this.#deaths++;
    this.startAfter(machine, this.#prng.below(RESTART_MS_MAX));
  }

  sent(machine: Machine, message: PeerMessage): void {
    if (isServerMessage(message)) guarded(() => this.#invariants.sent(message, machine.durable));
  }

  advanced(machine: Machine, position: Position): void {
    if (machine instanceof PrimaryBackupMachine && machine.open !== null)
      this.#checkState(machine.id, position, machine.open.machine.stateHash());
  }

  log(machine: Machine, text: string): void {
    const name = machine instanceof ViewServerMachine ? 'monitor' : 'server';
    this.#transcript.add(`${name} ${machine.id}: ${text}`);
  }

  fail(message: string, cause?: unknown): never {
    throw new SimFailure(message, { cause });
  }

  /** Checks that all servers have the same state after the same operation. */
  #checkState(server: number, { index, term: view }: Position, hash: string): void {
    const known = this.#states.get(index);
    if (known === undefined) this.#states.set(index, { view, hash, server });
    else if (known.hash !== hash || known.view !== view)
      this.fail(
        `the state of server ${server} at ${index}/${view} differs from that of server ${known.server}`,
      );
  }
}

const viewOf = ({ open }: PrimaryBackupMachine): number => open?.replica.node.term ?? 0;
