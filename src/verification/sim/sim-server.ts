import { plainPasswords } from './access/plain-passwords.ts';
import type { Clock } from '../../base/clock.ts';
import { limits } from '../../base/limits.ts';
import { createPrng } from '../../base/prng.ts';
import { KvStateMachine } from '../../kv/machine.ts';
import { Admission } from '../../listeners/admission.ts';
import type { ConnectionStream } from '../../listeners/client-connection.ts';
import { RpcService, type AcceptedConnection } from '../../protocols/rpc/rpc-service.ts';
import { Service } from '../../service/service.ts';
import { memberId, NO_MEMBER, type ConfState, type MemberId } from '../../raft/types.ts';
import { Identity } from '../../replica/members/identity.ts';
import { openReplica, type OpenReplica } from '../../replica/open-replica.ts';
import { SimMachine, type MachineEvents, type MachineOptions, type Surroundings } from './machine.ts';
import type { SimProcess } from './process.ts';
import { simAddress, simPlace } from './sim-address.ts';
import type { ServerEndpoints } from '../../net/server-address.ts';
import { HISTORY_LIMITS, machineOptions } from './world-options.ts';

const FOLDER = 'data';
const REQUEST_TIMEOUT_MS = 30_000;

/** What a server tells the world that it lives in. */
export type ServerEvents = MachineEvents<SimServer>;

export interface SimServerOptions extends MachineOptions<SimServer> {
  /** The ids of the servers that found the cluster. */
  readonly serverIds: readonly number[];
  /** Defaults to plain-text passwords, which only simulated clients store. */
  readonly passwords?: typeof plainPasswords;
}

/**
 * A machine for one server of a Raft cluster. The parts are those of production. A server may have a second machine, where it begins its next
 * life while the one before still runs.
 */
export class SimServer extends SimMachine<OpenReplica<KvStateMachine>> {
  readonly #options: SimServerOptions;
  #service: Service | null = null;
  #rpc: RpcService | null = null;
  /** The member that it is, or was when it last ran. */
  member: MemberId;
  /** The configurations that it went by when it last ran: the active one, and the last one that it knew committed. */
  lastConfs: readonly ConfState[] = [];
  /** How often it has moved. */
  #moves = 0;
  /** Damage was done to its files: it may refuse to start. */
  isDamaged = false;
  /** It lost its data folder: the others must not take it for who it was. */
  isWiped = false;
  /** It begins a new life with an empty folder, and is not a voter again yet, or does not copy yet. */
  isRebuilt = false;
  /** The cluster does not have it: it runs when somebody has added it, or its server moves here. */
  isOutside: boolean;
  /** Its server is about to begin its next life here. */
  isExpected = false;
  /** It is there to copy, and never votes. */
  readonly isCopy: boolean;
  /** Where the others were when it joined. */
  #toldPlaces: ReadonlyMap<number, ServerEndpoints> | null = null;

  constructor(options: SimServerOptions) {
    super(options);
    const { serverId, serverIds } = options;
    this.#options = options;
    const isNewcomer = !serverIds.includes(serverId);
    this.isOutside = isNewcomer || this.isSecond;
    this.isCopy = isNewcomer && serverId % 2 === 0;
    this.member = this.isSecond ? NO_MEMBER : memberId(serverId, 0);
  }

  /** The id of its server: that of the machine, too, unless it is the second one. */
  get serverId(): number {
    return this.#options.serverId;
  }

  get isSecond(): boolean {
    return this.id !== this.serverId;
  }

  /** Where its process runs, or will. */
  get place(): ServerEndpoints {
    return simPlace(this.serverId, this.#moves);
  }

  /** Whether it is where the first configuration has it. */
  get isWhereFounded(): boolean {
    return this.#moves === 0 && this.#options.serverIds.includes(this.serverId);
  }

  /** Where it is to run after a move. */
  get nextPlace(): ServerEndpoints {
    return simPlace(this.serverId, this.#moves + 1);
  }

  /** Its machine gets another place. Not while a process runs. */
  move(): void {
    this.#moves++;
  }

  /** The server of the other machine is to go on here, too. */
  expect(from: SimServer): void {
    this.#moves = from.#moves + 1;
    this.isExpected = true;
  }

  /** Its server runs on another machine: nobody starts it here again. */
  leave(): void {
    this.crash();
    Object.assign(this, {
      isOutside: true,
      isDamaged: false,
      isWiped: false,
      isRebuilt: false,
      refusal: null,
    });
    this.member = NO_MEMBER;
    this.lastConfs = [];
  }

  /** Whether it holds all that it ever said to be durable. */
  get isIntact(): boolean {
    return !this.isDamaged && !this.isWiped && !this.isRebuilt && !this.isOutside;
  }

  /** The configurations that it goes by. */
  get confs(): readonly ConfState[] {
    const node = this.open?.replica.node;
    if (node === undefined) return this.lastConfs;
    return [node.confState(), node.confStateAt(Math.max(node.commitIndex, node.firstIndex - 1))];
  }

  get service(): Service | null {
    return this.open === null ? null : this.#service;
  }

  /** Serves a client's connection; null while the server serves none. Runs in the server's process. */
  accept(stream: ConnectionStream): AcceptedConnection | null {
    return this.open === null || this.isStopping ? null : (this.#rpc?.accept(stream) ?? null);
  }

  get leads(): boolean {
    return !this.isStopping && this.open?.replica.isLeader === true;
  }

  /** Somebody deletes the data folder of the server, whose process is killed before. */
  wipe(): void {
    this.crash();
    this.disk.wipe();
    this.isWiped = true;
    this.lastConfs = [];
    this.promised = { term: 0, votedFor: NO_MEMBER, lastIndex: 0 };
  }

  /** Without its folder, a server at its second machine knows nothing of a cluster, and is no founder: it has to join anew. */
  override start(): void {
    if (!this.isOutside && !(this.isWiped && this.isSecond)) super.start();
  }

  /** `kvraft server --join`: the others say where they are. */
  join(clusterId: string, generation: number, places: ReadonlyMap<number, ServerEndpoints>): void {
    this.#toldPlaces = places;
    this.isOutside = false;
    this.isExpected = false;
    this.rebuild(clusterId, generation);
  }

  /** `kvraft server --rebuild`: an empty folder and a life of the next generation. Not while a process runs. */
  rebuild(clusterId: string, generation: number): void {
    const { serverIds: foundingServers, prng, serverId } = this.#options;
    this.disk.wipe();
    const setup = { serverId, foundingServers, prng: createPrng(prng.uint32()) };
    Identity.create(this.disk.mount(), FOLDER, setup, { generation, clusterId });
    this.member = memberId(serverId, generation);
    this.lastConfs = [];
    this.promised = { term: 0, votedFor: NO_MEMBER, lastIndex: 0 };
    Object.assign(this, { isDamaged: false, isWiped: false, isRebuilt: true, refusal: null });
    this.start();
  }

  protected override ending(): void {
    super.ending();
    this.lastConfs = this.confs;
  }

  protected override excuses(code: unknown, wasOpen: boolean): boolean {
    return (
      (this.isWiped && code === 'WRONG_INCARNATION') ||
      (this.isDamaged && !wasOpen && (code === 'LOG_DAMAGED' || code === 'STORE_DAMAGED'))
    );
  }

  protected override opened(surroundings: Surroundings, { clock }: SimProcess): OpenReplica<KvStateMachine> {
    const { serverId, serverIds, world, passwords = plainPasswords } = this.#options;
    const { transport } = surroundings;
    const own = this.place;
    // As the first configuration says, which nobody changes.
    const servers = this.#toldPlaces ?? new Map(serverIds.map((id) => [id, simPlace(id, 0)]));
    transport.place = own.host;
    const open = openReplica({
      ...surroundings,
      addresses: { own, servers, changed: new Set() },
      serverId,
      servers: serverIds,
      directory: FOLDER,
      makeMachine: (storage) =>
        new KvStateMachine(storage, machineOptions(world), world.historyLimits ?? HISTORY_LIMITS),
      options: world.replica,
      segmentBytes: world.segmentBytes,
    });
    transport.finds = (server, host) =>
      open.addressBook.addressesOf(server).some((place) => place.host === host);
    this.member = open.replica.node.id;
    this.#service = new Service({ ...open, clock, passwords: passwords(clock) });
    this.#rpc = this.#rpcService(open, this.#service, clock);
    return open;
  }

  #rpcService({ replica }: OpenReplica<KvStateMachine>, service: Service, clock: Clock): RpcService {
    return new RpcService({
      service,
      engine: replica,
      clock,
      admission: new Admission({ clock }),
      serverId: this.serverId,
      servers: () => this.#options.serverIds.map((id) => ({ id, ...simAddress(id) })),
      keyBytesMax: limits.keyBytesMax,
      valueBytesMax: limits.valueBytesMax,
      requestTimeoutMs: this.#options.world.requestTimeoutMs ?? REQUEST_TIMEOUT_MS,
    });
  }

  protected override begin({ replica }: OpenReplica<KvStateMachine>): void {
    replica.start();
  }
}
