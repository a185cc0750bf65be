/** The production components of an open server, connected as `server/runtime/server.ts` does it. */
import { createPrng } from '#dist/base/prng.js';
import { KvraftError } from '#dist/common/errors.js';
import type { FailureLog } from '#dist/common/failure-log.js';
import type { ServerEndpoints } from '#dist/replication/net/server-address.js';
import type { ClusterKeys } from '#dist/replication/net/tcp-sockets.js';
import { generationOf, serverOf } from '#dist/replication/raft/types.js';
import type { MemberChange } from '#dist/replication/replica/members/changes.js';
import { Identity } from '#dist/replication/replica/members/identity.js';
import { membersOf } from '#dist/replication/replica/members/membership.js';
import type { ReplicaSetup } from '#dist/replication/replica/open/open-data-directory.js';
import { openReplica, type OpenReplica } from '#dist/replication/replica/open/open-replica.js';
import { defaultReplicaOptions, type ReplicaOptions } from '#dist/replication/replica/options.js';
import type { Vfs } from '#dist/replication/wal/vfs.js';
import { parseConfig, type ClusterConfig } from '#dist/server/config/config.js';
import { endpointsOf } from '#dist/server/config/configured-address.js';
import { repairObstacle } from '#dist/server/integrity/repair-rules.js';
import type { IntegrityReport } from '#dist/server/integrity/report.js';
import type { Announcing, ServerAt } from '#dist/server/members/announcing.js';
import { answerJoin } from '#dist/server/members/join.js';
import { historyOf, localOf } from '#dist/server/members/joiner/local.js';
import type { Local, PeerStatus } from '#dist/server/members/joiner/standing.js';
import { KnownAddresses } from '#dist/server/members/known-addresses.js';
import { Directory } from '#dist/server/peers/directory.js';
import { recoverStopped, withStoppedMember } from '#dist/server/recovery/stopped-member.js';
import { successorCheck } from '#dist/server/recovery/superseded.js';
import { describeRunningSurvivor, type Survivor } from '#dist/server/recovery/survivor.js';
import { Service } from '#dist/server/service/service.js';
import type { ServerStatus } from '#dist/server/status/status.js';
import { KvStateMachine } from '#dist/state/machine/machine.js';
import { plainPasswords } from '#dist/verification/sim/access/plain-passwords.js';
import type { SimProcess } from '#dist/verification/sim/process.js';
import { openSimStore } from '#dist/verification/sim/store/backend.js';
import {
  AddressTransport,
  unreachable,
  type Machine,
  type Network,
  type PeerPort,
  type Port,
} from './network.ts';
import { directoryOf, type SimVolume } from './volume.ts';

/** Few ticks, and a log that is soon compacted. */
export const OPTIONS: ReplicaOptions = {
  ...defaultReplicaOptions,
  ...{ tickMs: 200, heartbeatIntervalMs: 200, electionTimeoutMs: 800, logBytesMax: 4_000 },
};
const KEYS = { tls: null, secret: null } as ClusterKeys;
const ASK_MS_MAX = 2_000;
const NO_LEADER = { state: 'no-leader' };

const configs = new Map<number, ClusterConfig>();

function configOf(serverId: number): ClusterConfig {
  const servers = [{ Id: serverId, Hostname: 'localhost', ClientPort: 1, LogPort: 2 }];
  const config = configs.get(serverId) ?? parseConfig(JSON.stringify({ servers }), 'config.json');
  configs.set(serverId, config);
  return config;
}

/** What a server has from its process. */
export interface Host {
  readonly machine: Machine;
  readonly process: SimProcess;
  readonly network: Network;
  readonly vfs: Vfs;
  readonly volume: SimVolume;
  readonly logger: FailureLog;
}

export interface ServerSetup extends Host {
  announced: ServerEndpoints | undefined;
  readonly answer: Port['answer'];
  readonly onClosing: () => void;
}

function dataSetup({
  process,
  network,
  vfs,
  volume,
  logger,
}: Host): Omit<ReplicaSetup<KvStateMachine>, 'transport'> {
  const { serverId } = volume.member;
  const { clock } = process;
  const prng = createPrng(network.prng.uint32());
  return {
    ...{ serverId, servers: [serverId], directory: volume.directory, vfs, clock, prng, logger },
    openStore: (directory) => openSimStore(directory, { vfs, clock, prng, checkpointBytes: 4_000 }),
    makeMachine: (storage) => new KvStateMachine(storage),
    options: OPTIONS,
    segmentBytes: 16_384,
    onFatal: (error) =>
      process.run(() => {
        throw error;
      }),
  };
}

export async function askPeer(
  host: Host,
  address: string,
  request: object,
  secret: string,
): Promise<unknown> {
  const port = await host.network.connect(host, address, ASK_MS_MAX);
  return host.network.request(host, port, ASK_MS_MAX, async () => {
    const peer = port.peerPort(secret);
    if (peer === null) throw unreachable('it has another secret, or is no member');
    return peer.answerPeer(request);
  });
}

export class Server implements Announcing, Port, PeerPort {
  readonly machine: Machine;
  readonly process: SimProcess;
  readonly transport: AddressTransport;
  readonly open: OpenReplica<KvStateMachine>;
  readonly service: Service;
  readonly answer: Port['answer'];
  readonly secret: string;
  /** Whether the Redis port is open. */
  isServing = false;
  isStopped = false;
  readonly #setup: ServerSetup;
  readonly #directory: Directory;
  #isSuperseded = false;

  /** Like `openServer`. */
  static async open(setup: ServerSetup, recovers: boolean): Promise<Server> {
    const { vfs, volume, network } = setup;
    const { joins, serverId } = volume.member;
    if (joins !== undefined && !Identity.exists(vfs, volume.directory)) {
      vfs.makeDirectory(volume.directory);
      Identity.create(
        vfs,
        volume.directory,
        { serverId, foundingServers: [serverId], prng: network.prng },
        joins,
      );
    }
    if (recovers || Identity.peek(vfs, volume.directory)?.isRecovering === true)
      await withStoppedMember(dataSetup(setup), 'raft', (member) => recoverStopped(member, 'keep', null));
    return new Server(setup);
  }

  private constructor(setup: ServerSetup) {
    const { machine, process, network, vfs, volume, logger, announced, answer } = setup;
    const { serverId } = volume.member;
    const { clock } = process;
    const config = configOf(serverId);
    this.#setup = setup;
    this.machine = machine;
    this.process = process;
    this.answer = answer;
    this.secret = volume.stored.secret;
    const transport = (this.transport = new AddressTransport(network, setup, serverId, this.secret));
    const configured = new Map([[serverId, announced ?? endpointsOf(config.servers[0]!)]]);
    const recorded = new Map([
      ...configured,
      ...(volume.stored.recorded ?? []).map(({ id, ...at }) => [id, at] as const),
    ]);
    const known = new KnownAddresses({
      vfs,
      directory: volume.directory,
      serverId,
      configured,
      recorded,
      logger,
    });
    const open = (this.open = openReplica({ ...dataSetup(setup), transport, addresses: known.addresses }));
    const { replica, addressBook } = open;
    open.machine.changedIndex = open.store.position.index;
    const directory = (this.#directory = new Directory({ config, keys: KEYS, clock, addressBook }));
    this.service = new Service({ ...open, serverId, clock, passwords: plainPasswords(clock) });
    const follow = (): void => {
      if (this.isStopped) return;
      transport.setPeers(directory.peers);
      known.update(addressBook);
    };
    follow();
    directory.watch(follow);
    replica.peers.onOtherCluster = successorCheck(
      () => this.#statuses(),
      (waiting) => {
        this.#isSuperseded = true;
        replica.leaderContact.isExcluded = true;
        replica.refuse(new KvraftError('NOT_LEADER', waiting, { retryable: true }));
      },
    );
    replica.start();
  }

  get isOpen(): boolean {
    return this.isServing && this.process.alive;
  }

  get clusterId(): string {
    return this.open.identity.clusterId;
  }

  get serverId(): number {
    return this.#setup.volume.member.serverId;
  }

  peerPort(secret: string): PeerPort | null {
    return this.#setup.announced !== undefined && secret === this.secret ? this : null;
  }

  local(): Local {
    const local = localOf({ ...this.open, transport: this.transport }, this.open.machine);
    return this.#isSuperseded ? { ...local, doubt: 'superseded' } : local;
  }

  history(): ReturnType<Announcing['history']> {
    return historyOf(this.open.replica);
  }

  candidates(): ServerAt[] {
    return this.#directory.candidates.filter(({ id }) => id !== this.serverId);
  }

  announce(endpoints: ServerEndpoints): void {
    this.open.addressBook.own = this.#setup.announced = endpoints;
    this.transport.renew();
  }

  suggest(addresses: readonly ServerAt[]): void {
    this.#directory.suggest(addresses);
  }

  /** The number that `min-replicas-to-write` is compared with. */
  get goodReplicas(): number {
    if (this.open.replica.engine.voters.members.length === 1) return 0;
    return this.#directory.servers.filter(({ id }) => this.transport.connected(id)).length;
  }

  status(): PeerStatus {
    const { replica, addressBook, store } = this.open;
    const { voters, learners, members } = replica.engine.status();
    return {
      ...{ id: this.serverId, clusterId: replica.engine.clusterId, leaderId: replica.leaderServer() },
      ...{ voters, learners, members, lastApplied: store.position.index, ...this.history() },
      formerClusterIds: replica.formerClusterIds,
      places: this.#directory.addresses,
      arePlacesReplicated: addressBook.isReplicated,
      closed: this.#setup.volume.member.stage === 'joining' ? 'loading' : '',
    };
  }

  /** The other servers that a command in this container reaches. */
  get others(): Server[] {
    const ports = this.candidates().map(({ host }) => this.#setup.network.dial(this.machine, host));
    const servers = ports.filter((port) => port instanceof Server && port !== this) as Server[];
    return [...new Set(servers)].filter((each) => each.peerPort(this.secret) !== null);
  }

  /** Like `Integrity`: returns the change that rebuilds a server whose log is stale, if the others do not need its data. */
  async repair(): Promise<(() => void) | null> {
    const { vfs, volume, network, announced } = this.#setup;
    const { serverId, others, open } = this;
    if (open.verdicts.exclusion?.kind !== 'stale' || announced === undefined) return null;
    const reports = await Promise.all(others.map((each) => each.#report()));
    if (repairObstacle({ serverId, address: announced, identity: open.identity }, reports) !== '')
      return null;
    const known = others.flatMap((each) => (each.clusterId === this.clusterId ? each.status().members : []));
    const generation = 1 + Math.max(...known.filter((each) => serverOf(each) === serverId).map(generationOf));
    const recorded = this.candidates();
    return () => {
      const data = volume.unusedData;
      volume.onGiveUp();
      vfs.makeDirectory(directoryOf(data));
      const setup = { serverId, foundingServers: [serverId], prng: network.prng };
      Identity.create(vfs, directoryOf(data), setup, { generation, clusterId: this.clusterId });
      volume.update({ data, recorded });
    };
  }

  async #report(): Promise<IntegrityReport> {
    const { replica } = this.open;
    const isLeader = replica.isLeader && (await this.passesBarrier(1_000));
    const conf = replica.node.confState();
    const voters = conf.votersOutgoing.length > 0 ? [] : conf.voters;
    return {
      ...{
        clusterId: this.clusterId,
        member: replica.node.id,
        isLeader,
        isSound: replica.damage.error === null,
      },
      ...{ members: membersOf(conf), voters, quorum: Math.floor(voters.length / 2) + 1 },
      ...{ addresses: this.#directory.addresses, hashes: [] },
    };
  }

  survivor(): Survivor {
    return describeRunningSurvivor(this.open, this.open.replica.node, null);
  }

  passesBarrier(msMax: number): Promise<boolean> {
    const deadlineMs = this.process.clock.monotonicMs() + msMax;
    return new Promise((resolve) => this.open.replica.readBarrier(deadlineMs, ({ ok }) => resolve(ok)));
  }

  async answerPeer(request: object): Promise<unknown> {
    const { ask, server, change, passedOn } = request as Partial<Record<string, unknown>>;
    const { replica } = this.open;
    const nowMs = this.process.clock.monotonicMs();
    if (this.isStopped) throw unreachable('reset');
    if (ask === 'join') {
      const parts = { ...this.open, config: configOf(this.serverId), transport: this.transport };
      return answerJoin(server as number, parts, nowMs + 1_500);
    }
    if (ask !== 'change-members') return this.status();
    if (replica.isLeader)
      return new Promise((resolve) =>
        replica.engine.changeMembers(change as MemberChange, nowMs + 1_000, resolve),
      );
    const leader = passedOn === true ? undefined : this.#directory.addressOf(replica.leaderServer());
    if (leader === undefined) return NO_LEADER;
    return askPeer(this.#setup, leader.host, { ask, change, passedOn: true }, this.secret).catch(
      () => NO_LEADER,
    );
  }

  /** `drainMs` is the time for which the requests in flight can continue. */
  async stop(drainMs: number): Promise<void> {
    const { replica, wal, store } = this.open;
    const sleep = (ms: number) => new Promise<void>((resolve) => this.process.after(ms, resolve));
    if (replica.handOver()) for (let ms = 0; ms < 1_000 && replica.isLeader; ms += 50) await sleep(50);
    this.isServing = false;
    await sleep(drainMs);
    this.#setup.onClosing();
    this.isStopped = true;
    replica.stop();
    this.transport.close(() => undefined);
    await new Promise((resolve) => wal.close(resolve));
    store.setLogDurable(wal.durableIndex);
    await new Promise((resolve) => store.close(resolve));
  }

  async #statuses(): Promise<ServerStatus[]> {
    const ask = ({ host }: { readonly host: string }): Promise<unknown> =>
      askPeer(this.#setup, host, { ask: 'status' }, this.secret).catch(() => []);
    const others = [...this.#directory.peers].flatMap(([id, all]) => (id === this.serverId ? [] : all));
    return (await Promise.all(others.map(ask))).flat() as ServerStatus[];
  }
}
