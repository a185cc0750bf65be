import { plainPasswords } from './access/plain-passwords.ts';
import type { Clock } from '../../base/clock.ts';
import { createPrng } from '../../base/prng.ts';
import { checkValueFiles } from '../../state/saved/check-state.ts';
import { KvStateMachine } from '../../state/machine/machine.ts';
import { Admission } from '../../server/listeners/admission.ts';
import type { ConnectionStream } from '../../server/listeners/client-connection.ts';
import { RpcService, type AcceptedConnection } from '../../server/protocols/rpc/rpc-service.ts';
import { Service } from '../../server/service/service.ts';
import { recordAnnouncements } from './announcements.ts';
import { memberId, NO_MEMBER, type ConfState, type MemberId } from '../../replication/raft/types.ts';
import { Identity } from '../../replication/replica/members/identity.ts';
import { openReplica, type OpenReplica } from '../../replication/replica/open/open-replica.ts';
import { SimMachine, type MachineEvents, type MachineOptions, type Surroundings } from './machine.ts';
import type { SimProcess } from './process.ts';
import { simAddress, simEndpoints } from './sim-address.ts';
import type { ServerEndpoints } from '../../replication/net/server-address.ts';
import { HISTORY_LIMITS, machineOptions } from './world-options.ts';
import { requestSettings } from '../../server/service/effective-settings.ts';

const DIRECTORY = 'data';
const REQUEST_TIMEOUT_MS = 30_000;

/** The events that a server reports to the simulation. */
export type ServerEvents = MachineEvents<SimServer>;

export interface SimServerOptions extends MachineOptions<SimServer> {
  /** The IDs of the servers that bootstrap the cluster. */
  readonly serverIds: readonly number[];
  /** Defaults to plain-text passwords, which only simulated clients store. */
  readonly passwords?: typeof plainPasswords;
}

/**
 * A machine that runs one server of a Raft cluster from production components. A server may have a second
 * machine, on which its next incarnation starts while the previous one is still running.
 */
export class SimServer extends SimMachine<OpenReplica<KvStateMachine>> {
  readonly #options: SimServerOptions;
  #service: Service | null = null;
  #rpc: RpcService | null = null;
  /** The server's current or most recent member ID. */
  member: MemberId;
  /** The server's active and last committed configurations when it last ran. */
  lastConfs: readonly ConfState[] = [];
  /** The number of times that the server has moved. */
  #moves = 0;
  /** True if the server's files were corrupted, so it may refuse to start. */
  isDamaged = false;
  /** True if the server lost its data directory, so the others must not accept it as the same incarnation. */
  isWiped = false;
  /** True from the start of a new incarnation until it has become a voter or read replica. */
  isRebuilt = false;
  /** True if the machine is not part of the cluster. It runs once its server is added or moves here. */
  isOutside: boolean;
  /** True if the server's next incarnation is about to start on this machine. */
  isExpected = false;
  /** True for a read replica, which never votes. */
  readonly isCopy: boolean;
  /** The other servers' endpoints when this one joined. */
  #joinEndpoints: ReadonlyMap<number, ServerEndpoints> | null = null;

  constructor(options: SimServerOptions) {
    super(options);
    const { serverId, serverIds } = options;
    this.#options = options;
    const isNewcomer = !serverIds.includes(serverId);
    this.isOutside = isNewcomer || this.isSecond;
    this.isCopy = isNewcomer && serverId % 2 === 1;
    this.member = this.isSecond ? NO_MEMBER : memberId(serverId, 0);
  }

  /** The server's ID. It equals the machine's ID, except on a second machine. */
  get serverId(): number {
    return this.#options.serverId;
  }

  get isSecond(): boolean {
    return this.id !== this.serverId;
  }

  /** The endpoints at which the process runs or will run. */
  get endpoints(): ServerEndpoints {
    return simEndpoints(this.serverId, this.#moves);
  }

  /** Whether the server is still at its address from the bootstrap configuration. */
  get isWhereFounded(): boolean {
    return this.#moves === 0 && this.#options.serverIds.includes(this.serverId);
  }

  /** The endpoints that the server will have after its next move. */
  get nextEndpoints(): ServerEndpoints {
    return simEndpoints(this.serverId, this.#moves + 1);
  }

  /** Creates another machine with this one's configuration and an empty disk. */
  twin(own: Pick<SimServerOptions, 'machine' | 'events'>): SimServer {
    return Object.assign(new SimServer({ ...this.#options, ...own }), { isOutside: false });
  }

  /** Gives the machine its next address. No process may be running. */
  move(): void {
    this.#moves++;
  }

  /** Prepares this machine to take over the server from its other machine. */
  expect(from: SimServer): void {
    this.#moves = from.#moves + 1;
    this.isExpected = true;
  }

  /** Retires this machine because its server now runs on another one. */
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

  /** Whether the server still has everything that it ever reported as durable. */
  get isIntact(): boolean {
    return !this.isDamaged && !this.isWiped && !this.isRebuilt && !this.isOutside;
  }

  /** The server's active and last committed configurations. */
  get confs(): readonly ConfState[] {
    const node = this.open?.replica.node;
    if (node === undefined) return this.lastConfs;
    return [node.confState(), node.confStateAt(Math.max(node.commitIndex, node.firstIndex - 1))];
  }

  get service(): Service | null {
    return this.open === null ? null : this.#service;
  }

  /** Accepts a client connection, or returns null if the server is down or stopping. Runs in the server's process. */
  accept(stream: ConnectionStream): AcceptedConnection | null {
    return this.open === null || this.isStopping ? null : (this.#rpc?.accept(stream) ?? null);
  }

  /** Kills the process and deletes the server's data directory. */
  wipe(): void {
    this.crash();
    this.disk.wipe();
    this.isWiped = true;
    this.lastConfs = [];
    this.promised = { term: 0, votedFor: NO_MEMBER, lastIndex: 0 };
  }

  /** A wiped server on its second machine cannot start: it is not a bootstrap member, so it must join again. */
  override start(): void {
    if (!this.isOutside && !(this.isWiped && this.isSecond)) super.start();
  }

  /** Like `kvraft server --join`, with the endpoints that the other servers report. */
  join(clusterId: string, generation: number, places: ReadonlyMap<number, ServerEndpoints>): void {
    this.#joinEndpoints = places;
    this.isOutside = false;
    this.isExpected = false;
    this.rebuild(clusterId, generation);
  }

  /**
   * Like `kvraft server --rebuild`: starts a new incarnation with an empty data directory. No process may be running.
   */
  rebuild(clusterId: string, generation: number): void {
    const { serverIds: foundingServers, prng, serverId } = this.#options;
    this.disk.wipe();
    const setup = { serverId, foundingServers, prng: createPrng(prng.uint32()) };
    Identity.create(this.disk.mount(), DIRECTORY, setup, { generation, clusterId });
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
    const own = this.endpoints;
    // Bootstrap members use the original configuration, which is never edited.
    const servers = this.#joinEndpoints ?? new Map(serverIds.map((id) => [id, simEndpoints(id, 0)]));
    transport.host = own.host;
    const open = openReplica({
      ...surroundings,
      addresses: { own, servers, changed: new Set() },
      serverId,
      servers: serverIds,
      directory: DIRECTORY,
      makeMachine(storage) {
        checkValueFiles(storage);
        const requestMemoryBytes = world.reportsMemory === true ? (16 + serverId) * 2 ** 20 : 0;
        // The state hashes show whether a cache changes any result. Server 1 has none.
        const caches = {
          hasRedisCaches: serverId !== 1,
          recentValueBytesMax: [2 ** 20, 0][serverId] ?? serverId * 2 ** 14,
        };
        const options = { ...machineOptions(world), ...caches, requestMemoryBytes };
        return new KvStateMachine(storage, options, world.historyLimits ?? HISTORY_LIMITS);
      },
      options: world.replica,
      segmentBytes: world.segmentBytes,
    });
    transport.finds = (server, host) =>
      open.addressBook.addressesOf(server).some((endpoints) => endpoints.host === host);
    this.member = open.replica.node.id;
    this.#service = new Service({ ...open, serverId, clock, passwords: passwords(clock) });
    recordAnnouncements(open.machine, world);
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
      settings: requestSettings({
        requestTimeoutMs: this.#options.world.requestTimeoutMs ?? REQUEST_TIMEOUT_MS,
      }),
    });
  }

  protected override begin({ replica }: OpenReplica<KvStateMachine>): void {
    replica.start();
  }
}

export const termOf = ({ open }: SimServer): number => open?.replica.node.term ?? 0;
export const lastOf = ({ open }: SimServer): number => open?.replica.node.lastIndex ?? 0;
