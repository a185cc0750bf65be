import type { Clock, Timer } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Prng } from '../../../base/prng.ts';
import type { PeerMessage, Transport, TransportHandler } from '../../net/transport.ts';
import { describeView } from '../../primary-backup/describe.ts';
import type { ViewNotice } from '../../primary-backup/types.ts';
import { encodeViewCommand, ViewMachine } from '../../primary-backup/view-machine.ts';
import { ViewService } from '../../primary-backup/view-service.ts';
import type { ViewCommand, ViewState } from '../../primary-backup/view-state.ts';
import { NO_CONF } from '../../raft/config.ts';
import { serverOf, type MemberId } from '../../raft/types.ts';
import { namespaces, type StateStorage } from '../../../storage/store/store.ts';
import { refusalOf } from '../members/membership.ts';
import type { PrimaryBackupTimings } from './open-primary-backup.ts';
import { openReplica, type OpenReplica, type OpenReplicaOptions, type RaftReplica } from './open-replica.ts';
import { VIEW_SERVER_IDS_FROM } from '../members/view-server-ids.ts';

/** How long a command may take to commit before it is recomputed from the current state. */
const COMMAND_TIMEOUT_MS = 2_000;

const STATE_KEY = `${namespaces.machine}views`;

export const makeViewMachine = (storage: StateStorage): ViewMachine => new ViewMachine(storage, STATE_KEY);

export interface ViewServerParts {
  readonly replica: RaftReplica<ViewState>;
  readonly machine: ViewMachine;
  readonly transport: ViewServerTransport;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly prng: Prng;
  readonly timings: PrimaryBackupTimings;
}

/**
 * A monitor: one Raft replica of the view service. While it is the leader, it answers the servers' pings and
 * proposes acknowledgements and new views. Servers are told only committed state.
 */
class ViewServer {
  readonly #parts: ViewServerParts;
  readonly #service: ViewService;
  #timer: Timer | null = null;
  /** True while a proposed command is in flight. */
  #proposed = false;
  #leads = false;
  #announcedView = 0;
  /**
   * The number of the last liveness probe sent to a server. Responses to pings repeat the probe until it is answered.
   */
  #asked = 0;

  constructor(parts: ViewServerParts) {
    this.#parts = parts;
    this.#service = new ViewService({ deadPings: parts.timings.deadPings, prng: parts.prng });
    parts.transport.onPing = (from, message) => this.#onPing(from, message);
    parts.transport.onGone = (server) => {
      this.#service.gone(server);
      if (this.#mayServe()) this.#follow();
    };
  }

  start(): void {
    this.#parts.replica.start();
    this.#setTimer();
  }

  /** The view state and, on the leading monitor, why the next view cannot start. */
  status(): { readonly state: ViewState; readonly waiting: string } {
    const { machine } = this.#parts;
    return { state: machine.state, waiting: this.#leads ? this.#service.waiting(machine.state) : '' };
  }

  stop(): void {
    this.#timer?.cancel();
    this.#parts.replica.stop();
  }

  /**
   * Whether this monitor may act for the service: it is the leader, and has applied everything that earlier
   * leaders committed.
   */
  #mayServe(): boolean {
    const { node } = this.#parts.replica;
    const leads = node.role === 'leader' && node.termAt(node.appliedIndex) === node.term;
    if (leads && !this.#leads) this.#service.begin();
    this.#leads = leads;
    return leads;
  }

  #onPing(from: MemberId, message: PeerMessage): void {
    if (message.type !== 'Ping' || !this.#mayServe()) return;
    const { machine, transport } = this.#parts;
    const command = this.#service.ping(machine.state, from, message);
    if (command !== null) this.#propose(command);
    this.#follow();
    transport.send(from, this.#notice());
  }

  #notice(): ViewNotice {
    const { machine, replica } = this.#parts;
    return this.#service.notice(machine.state, replica.peers.identity().clusterId);
  }

  #setTimer(): void {
    const { clock, timings } = this.#parts;
    this.#timer = clock.setTimer(timings.pingIntervalMs, () => {
      this.#setTimer();
      if (!this.#mayServe()) return;
      this.#service.tick();
      this.#follow();
    });
  }

  /**
   * Proposes the next view if one is needed. If a server must first answer a liveness probe, sends the probe
   * immediately.
   */
  #follow(): void {
    const { machine, transport } = this.#parts;
    const command = this.#service.next(machine.state);
    if (command !== null) return this.#propose(command);
    const { question } = this.#service;
    if (question === null || question.number === this.#asked) return;
    this.#asked = question.number;
    transport.send(question.to, this.#notice());
  }

  #propose(command: ViewCommand): void {
    if (this.#proposed) return;
    this.#proposed = true;
    const { replica, clock } = this.#parts;
    replica.propose(encodeViewCommand(command), clock.monotonicMs() + COMMAND_TIMEOUT_MS, () => {
      this.#proposed = false;
      this.#announceView();
    });
  }

  /** Announces a new view to all servers, so that they need not wait for their next ping. */
  #announceView(): void {
    const { machine, transport, logger } = this.#parts;
    const { view } = machine.state;
    if (!this.#mayServe() || view.number === this.#announcedView) return;
    this.#announcedView = view.number;
    logger.info({}, describeView(view));
    for (const server of this.#service.servers()) transport.send(server, this.#notice());
  }
}

/** The transport of a monitor. It separates the Raft traffic among the monitors from the pings of the servers. */
class ViewServerTransport implements Transport {
  readonly #transport: Transport;
  readonly #isViewServer: (serverId: number) => boolean;
  onPing: (from: MemberId, message: PeerMessage) => void = () => undefined;
  /** Called when the connection to a server has broken and its machine refuses new ones, so the process is gone. */
  onGone: (server: MemberId) => void = () => undefined;

  constructor(transport: Transport, isViewServer: (serverId: number) => boolean) {
    this.#transport = transport;
    this.#isViewServer = isViewServer;
  }

  start(replica: TransportHandler): void {
    const isViewServer = (member: MemberId): boolean => this.#isViewServer(member);
    this.#transport.start({
      identity: () => replica.identity(),
      admit: (peer) => {
        if (isViewServer(peer.member)) return replica.admit(peer);
        return refusalOf(peer, replica.identity(), { incarnation: undefined, conf: NO_CONF });
      },
      onMessage: (from, message) => {
        if (isViewServer(from)) replica.onMessage(from, message);
        else this.onPing(from, message);
      },
      onCloned: (reason) => replica.onCloned?.(reason),
      history: () => replica.history?.() ?? null,
      compareHistory: (serverId, history) => replica.compareHistory?.(serverId, history) ?? null,
      onConnected: (peer) => {
        if (isViewServer(peer)) replica.onConnected(peer);
      },
      onDisconnected: (serverId, refused) => {
        if (isViewServer(serverId)) replica.onDisconnected(serverId, refused);
        else if (refused) this.onGone(serverId);
      },
    });
  }

  send(to: MemberId, message: PeerMessage): boolean {
    return this.#transport.send(to, message);
  }

  connected(serverId: number): boolean {
    return this.#transport.connected(serverId);
  }

  dismiss(serverId: number): void {
    this.#transport.dismiss(serverId);
  }

  close(done: () => void): void {
    this.#transport.close(done);
  }
}

interface OpenViewServerOptions extends Omit<OpenReplicaOptions<ViewMachine>, 'makeMachine'> {
  readonly timings: PrimaryBackupTimings;
}

export interface OpenViewServer extends OpenReplica<ViewMachine> {
  readonly viewServer: ViewServer;
}

/** Recovers a monitor from its data directory. `serverId` and `servers` are the monitors' ids in the transport. */
export function openViewServer(setup: OpenViewServerOptions): OpenViewServer {
  const transport = new ViewServerTransport(setup.transport, (id) => serverOf(id) >= VIEW_SERVER_IDS_FROM);
  const open = openReplica({
    ...setup,
    transport,
    makeMachine: makeViewMachine,
  });
  const { clock, prng, logger, timings } = setup;
  const { replica, machine } = open;
  return {
    ...open,
    viewServer: new ViewServer({ replica, machine, transport, clock, prng, logger, timings }),
  };
}
