/**
 * Runs a server as a pod of a StatefulSet, and keeps the cluster's members equal to the StatefulSet's pods. It
 * sends the requests that an operator would send with `kvraft member`, so all of their checks apply. The server's
 * joiner adds and rebuilds it. Each step starts from the current state and can be repeated: a pod can be killed at any time.
 * See docs/adr/0039-pods-manage-their-membership.md.
 */
import { rm } from 'node:fs/promises';
import { pause } from '../../base/retry.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { limits } from '../../common/limits.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { ReasonLog } from '../../base/reason-log.ts';
import type { Address, ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import type { MemberChange } from '../../replication/replica/members/changes.ts';
import { Identity } from '../../replication/replica/members/identity.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { serverAddress } from '../config/addresses.ts';
import { askServers, statusesOf } from '../peers/admin-client.ts';
import { serverDirectory, type ServerConfig } from '../config/config.ts';
import { endpointsOf } from '../config/configured-address.ts';
import type { SelfService } from '../members/joiner/configured-source.ts';
import { replacedIn } from '../members/rebuild.ts';
import type { RunningServer, ServerSetup } from '../runtime/setup.ts';
import { startServer } from '../runtime/start-server.ts';
import type { ServerStatus } from '../status/status.ts';
import {
  foundersDisagree,
  inOrder,
  isSurplus,
  planRemovals,
  podMembers,
  standingOf,
  type IsPod,
  type Standing,
} from './decisions.ts';
import type { PodConfig } from './pod-config.ts';
import { PodUsers, type ChartUsers } from './pod-users.ts';
import type { StatefulSet } from './stateful-set.ts';

const CHECK_EVERY_MS = 1_000;
/** A pod that hears a leader waits this many times longer between checks. */
const SLOWDOWN = 5;
/** A reason to restart the server must hold for this many checks, because it can also appear during an election or a join. */
const CHECKS_BEFORE_RESTART = 3;
/** Kubernetes removes a pod from its Service while it sends SIGTERM, so new connections arrive for a few seconds more. */
const DRAIN_CHECKS = 5;
/** How often in a row a draining pod tries to reach the Kubernetes API, or a pod that stays, before it gives up on them. */
const PATIENCE_CHECKS = 30;
const WHY_NEEDED =
  'the other pods have no quorum without this one; repair or delete those that are not ready';

const ORDINALS = Array.from({ length: limits.serversMax }, (_, ordinal) => ordinal);

export interface PodSetup extends Pick<ServerSetup, 'serverId' | 'logger' | 'onFatal'> {
  readonly config: PodConfig;
  readonly keys: ClusterKeys;
  readonly statefulSet: StatefulSet;
  readonly users?: ChartUsers | undefined;
  readonly checkEveryMs?: number;
}

export class Pod {
  readonly memory: RunningServer['memory'];
  readonly #setup: PodSetup & { readonly logger: FailureLog };
  readonly #own: ServerConfig;
  readonly #directory: string;
  readonly #isPod: IsPod;
  readonly #users: PodUsers;
  readonly #reasons = new ReasonLog(nodeClock);
  /** Null until the server has started, and during a restart. */
  #server: RunningServer | null = null;
  /** The servers in the running server's configuration. */
  #configured: readonly number[] = [];
  /** Settles when the server has finished starting or stopping. */
  #transition = Promise.resolve();
  #checksForRestart = 0;
  #isDraining = false;
  #isStopped = false;

  /** Starts the server in the background. Failures of the server are reported to `onFatal`. */
  constructor(setup: PodSetup) {
    const { config, serverId } = setup;
    const alone = config.with([serverId]);
    this.#setup = { ...setup, logger: FailureLog.of(setup.logger, nodeClock) };
    this.memory = alone.memory;
    this.#own = alone.servers[0] as ServerConfig;
    this.#directory = serverDirectory(alone, serverId);
    this.#isPod = (id, host) => config.isPod(id, host);
    this.#users = new PodUsers(setup.users, this.#directory, !this.#hasJoined, this.#checkEveryMs);
    this.#run().catch(setup.onFatal);
  }

  get heldBytes(): number {
    return this.#server?.heldBytes ?? 0;
  }

  /**
   * Call this before `stop`. Keeps serving until the Service has stopped routing to this pod, and then until
   * the cluster can do without it: a pod that was scaled away leaves the cluster, and any other waits while
   * the quorum depends on it. Only the pod's grace period limits those waits.
   */
  async leave(): Promise<void> {
    const { serverId, statefulSet, logger } = this.#setup;
    if (!this.#hasJoined) return;
    this.#isDraining = true;
    if (this.#server !== null) await this.#pause(DRAIN_CHECKS);
    const commitIndex = this.#server?.status().commitIndex ?? 0;
    let replicas: number | null = null;
    let [unanswered, idle] = [0, 0];
    for (; !this.#isStopped; await this.#pause(1)) {
      const isAnswered = await this.#attempt('read the number of replicas', async () => {
        replicas = await statefulSet.replicas();
      });
      unanswered = isAnswered ? 0 : unanswered + 1;
      // After an uninstallation, the API never answers again. The quorum alone then decides.
      if (unanswered >= PATIENCE_CHECKS) replicas = null;
      if (replicas !== null && isSurplus(serverId, replicas)) {
        if (await this.#removeSelf()) return;
        continue;
      }
      // Fewer than three servers never have a quorum to spare.
      if (replicas !== null && replicas < 3) return;
      const standing = await this.#standing(commitIndex);
      idle = standing === 'idle' ? idle + 1 : 0;
      if (replicas === null && unanswered < PATIENCE_CHECKS) continue;
      if (standing === 'spare' || idle >= PATIENCE_CHECKS) return;
      if (this.#reasons.shouldLog('stop', WHY_NEEDED)) logger.warn({}, `cannot stop yet: ${WHY_NEEDED}`);
    }
  }

  /** Returns false if the removal must be repeated. */
  async #removeSelf(): Promise<boolean> {
    const { serverId, logger } = this.#setup;
    let isRefused = false;
    const hasLeft = await this.#attempt('leave the cluster', async () => {
      await this.#change({ kind: 'remove', server: serverId }).catch((error: unknown) => {
        // A refusal is final, for example because this server never became a member.
        isRefused = error instanceof KvraftError && error.code === 'INVALID_ARGUMENT';
        throw error;
      });
      logger.info({}, 'left the cluster, because the StatefulSet was scaled down');
    });
    return hasLeft || isRefused;
  }

  async #standing(commitIndex: number): Promise<Standing> {
    const status = this.#server?.status();
    if (status === undefined) return 'spare';
    return standingOf(status, await this.#statusesOf(podMembers(status, this.#isPod)), commitIndex);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#transition;
    await this.#close();
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      const status = this.#server?.status();
      if (status === undefined) await this.#start();
      else if (status.leaderId === null) await this.#attempt('list the pods', () => this.#followPods(status));
      else await this.#maintain(status);
      await this.#pause(status?.leaderId == null ? 1 : SLOWDOWN);
    }
  }

  async #start(): Promise<void> {
    const { config, serverId } = this.#setup;
    const hasJoined = this.#hasJoined;
    // A server with data must also start while the Kubernetes API is down.
    let ids = hasJoined ? config.savedIds() : [];
    await this.#attempt('list the pods', async () => {
      const replicas = await this.#setup.statefulSet.replicas();
      const found = await this.#serversFor(replicas);
      if (!hasJoined && foundersDisagree(found, await this.#statusesOf(found)))
        throw new KvraftError('UNREACHABLE', 'other pods have not seen the new number of replicas yet');
      ids = found;
    });
    if (ids.length > 0) await this.#open(inOrder([...ids, serverId]));
  }

  /**
   * The servers to configure. Without data, these are the founders, and all of them must be running and empty
   * before they bootstrap a cluster. So they include the volumes of former pods, which may have the only data.
   */
  async #serversFor(replicas: number): Promise<number[]> {
    const { config, serverId, statefulSet } = this.#setup;
    const pods = [...ORDINALS.slice(0, replicas), serverId];
    if (this.#hasJoined) return inOrder([...pods, ...config.savedIds()]);
    const former = ORDINALS.slice(replicas);
    const hasVolume = await Promise.all(former.map((ordinal) => statefulSet.hasVolume(ordinal)));
    return inOrder([...pods, ...former.filter((_, at) => hasVolume[at])]);
  }

  get #selfService(): SelfService {
    const { serverId, statefulSet, logger } = this.#setup;
    const step = 'join the cluster';
    return {
      endpoints: endpointsOf(this.#own),
      isOwnHost: (host) => this.#isPod(serverId, host),
      isWanted: async () => !this.#isDraining && serverId < (await statefulSet.replicas()),
      onOutcome: (error) =>
        error === null
          ? logger.succeeded('pod', { step })
          : logger.failed('pod', `cannot ${step}: ${messageOf(error)}`, { step }),
    };
  }

  /** The check of a server that hears no leader. It refuses a leader that was added while it was away, until it is configured with it. */
  async #followPods({ places }: ServerStatus): Promise<void> {
    const { serverId, statefulSet, logger } = this.#setup;
    const replicas = await statefulSet.replicas();
    if (serverId >= replicas) return;
    const ids = await this.#serversFor(replicas);
    const known = [...this.#configured, ...places.map(({ id }) => id)];
    const isOutdated = this.#hasJoined
      ? ids.some((id) => !known.includes(id))
      : ids.join() !== this.#configured.join();
    this.#checksForRestart = isOutdated ? this.#checksForRestart + 1 : 0;
    if (this.#checksForRestart < CHECKS_BEFORE_RESTART || this.#server?.status().leaderId !== null) return;
    this.#checksForRestart = 0;
    logger.info({ servers: ids }, 'restarting the server, because the pods have changed');
    await this.#close();
  }

  /** The check of a server that hears a leader. */
  async #maintain(status: ServerStatus): Promise<void> {
    const { serverId } = this.#setup;
    this.#checksForRestart = 0;
    // A joining server does not know the current members yet.
    if (status.waiting === '' && status.voters.includes(serverId) && !status.learners.includes(serverId)) {
      await this.#save(podMembers(status, this.#isPod));
      await this.#attempt('delete replaced data', () => this.#deleteReplaced(status.clusterId));
    }
    if (status.role !== 'leader') return;
    await this.#attempt('update the members', () => this.#updateMembers(status));
  }

  /** On the leader: removes the surplus pods that have not left by themselves. */
  async #updateMembers(status: ServerStatus): Promise<void> {
    const { serverId, statefulSet, logger } = this.#setup;
    // Moving a server to its own address records all addresses, so that they no longer depend on when each pod started.
    if (!status.arePlacesReplicated && status.voters.length > 1)
      await this.#change({ kind: 'move', server: serverId, place: endpointsOf(this.#own) });
    for (const change of planRemovals(status, await statefulSet.replicas(), this.#isPod)) {
      // One removal may have to wait for another, so a failure must not end the loop.
      await this.#attempt(`remove server ${change.server}`, async () => {
        await this.#change(change);
        logger.info({ peer: change.server }, 'removed a server, because the StatefulSet was scaled down');
      });
    }
  }

  /** Deletes the old copies of this cluster's data, which would fill the volume after a few rebuilds. */
  async #deleteReplaced(clusterId: string): Promise<void> {
    for (const directory of replacedIn(this.#directory)) {
      const owner = Identity.peek(nodeVfs, directory)?.clusterId ?? '';
      if (owner === '' || owner === clusterId) await rm(directory, { recursive: true });
    }
  }

  async #open(ids: readonly number[]): Promise<void> {
    const { config, serverId, logger, onFatal } = this.#setup;
    await this.#save(ids);
    if (this.#isStopped) return;
    this.#configured = ids;
    const setup = {
      config: config.with(ids),
      serverId,
      logger,
      onFatal,
      rebuild: false,
      selfService: this.#selfService,
    };
    const isDraining = (): boolean => this.#isDraining;
    this.#transition = startServer({ ...setup, users: [this.#users], isDraining }).then(
      (server) => void (this.#server = server),
      (error: unknown) => onFatal(error instanceof Error ? error : new Error(messageOf(error))),
    );
    await this.#transition;
  }

  #close(): Promise<void> {
    const server = this.#server;
    this.#server = null;
    if (server !== null) this.#transition = server.stop();
    return this.#transition;
  }

  async #save(ids: readonly number[]): Promise<void> {
    const { config, serverId } = this.#setup;
    await this.#attempt('save the configuration', () => config.save(inOrder([...ids, serverId])));
  }

  /** A damaged identity counts as that of a member, so that the server starts and repairs itself. */
  get #hasJoined(): boolean {
    return (
      Identity.exists(nodeVfs, this.#directory) && Identity.peek(nodeVfs, this.#directory)?.clusterId !== ''
    );
  }

  #addressesOf(ids: readonly number[]): (Address & { readonly id: number })[] {
    const { config, keys } = this.#setup;
    return config.with(ids).servers.map((server) => ({ id: server.id, ...serverAddress(server, keys) }));
  }

  /** The status of each of these servers that responds, except this one. */
  #statusesOf(ids: readonly number[]): Promise<ServerStatus[]> {
    return statusesOf(this.#addressesOf(ids).filter(({ id }) => id !== this.#setup.serverId));
  }

  async #change(change: MemberChange): Promise<void> {
    await askServers(change, this.#addressesOf(this.#configured));
  }

  /** Runs a step that the next check repeats. Returns whether it succeeded, and reports a failure. */
  async #attempt(what: string, step: () => Promise<void> | void): Promise<boolean> {
    try {
      await step();
      this.#setup.logger.succeeded('pod', { step: what });
      return true;
    } catch (error) {
      if (!this.#isStopped)
        this.#setup.logger.failed('pod', `cannot ${what}: ${messageOf(error)}`, { step: what });
      return false;
    }
  }

  get #checkEveryMs(): number {
    return this.#setup.checkEveryMs ?? CHECK_EVERY_MS;
  }

  #pause(checks: number): Promise<void> {
    return pause(checks * this.#checkEveryMs);
  }
}
