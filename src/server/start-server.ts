import { messageOf } from '../base/errors.ts';
import { REBUILD_OPTION } from '../base/rebuild-option.ts';
import type { ConnectionStream } from '../listeners/client-connection.ts';
import type { AcceptedConnection } from '../protocols/rpc/rpc-service.ts';
import { openClusterKeys } from './cluster-keys.ts';
import {
  openServer,
  type OpenServer,
  type OpenSetup,
  type RunningServer,
  type ServerSetup,
} from './server.ts';
import type { ServerStatus } from './status.ts';
import { REMOVED, type MembershipState, watchMembership } from './members/membership-check.ts';

/** Starts one server of a cluster in this thread. Resolves once it listens; it may not know a leader yet. */
export async function startServer(given: ServerSetup): Promise<RunningServer> {
  const setup = { ...given, ...(await openClusterKeys(given.config, given.logger)) };
  const server = await openServer(setup);
  return setup.config.engine === 'raft' ? new MemberServer(setup, server) : server;
}

/**
 * A server that finds out where it stands when it hears no leader: one that is new to a cluster joins it by itself, one
 * that was removed says so.
 */
class MemberServer implements RunningServer {
  readonly #setup: OpenSetup;
  #server: OpenServer;
  readonly #endWatch: () => void;
  /** Done when the server is not being opened anew. */
  #opened: Promise<void> = Promise.resolve();

  constructor(setup: OpenSetup, server: OpenServer) {
    this.#setup = setup;
    this.#server = server;
    this.#endWatch = watchMembership(
      this,
      () => this.#server.others,
      (standing) => this.#stand(standing),
    );
  }

  get isBlank(): boolean {
    return this.#server.isBlank;
  }

  get hearsLeader(): boolean {
    return this.#server.hearsLeader;
  }

  get heldBytes(): number {
    return this.#server.heldBytes;
  }

  status(): ServerStatus {
    return this.#server.status();
  }

  accept(stream: ConnectionStream): AcceptedConnection | null {
    return this.#server.accept(stream);
  }

  async stop(): Promise<void> {
    this.#endWatch();
    await this.#opened;
    await this.#server.stop();
  }

  async #stand(standing: MembershipState): Promise<void> {
    this.#tellRemoved(standing.kind === 'removed');
    if (standing.kind !== 'new') return;
    this.#opened = this.#join(standing.clusterId);
    await this.#opened;
  }

  #tellRemoved(isRemoved: boolean): void {
    if (isRemoved && this.#server.waiting === '') {
      const message =
        `this server was removed from the cluster: stop it, or have it come back with ${REBUILD_OPTION}, ` +
        'after "kvraft member add" if the configuration of the others does not name it any more';
      this.#setup.logger.warn({}, message);
    }
    this.#server.waiting = isRemoved ? REMOVED : '';
  }

  /** Begins anew as a member of a further generation, whom the others take in as they do a rebuilt one. */
  async #join(clusterId: string): Promise<void> {
    const { logger, onFatal } = this.#setup;
    logger.info({ clusterId }, 'a cluster stands that never had this server: joining it');
    try {
      await this.#server.stop();
      this.#server = await openServer(
        { ...this.#setup, rebuild: false },
        // Not in its first generation: that is of those who founded the cluster.
        this.#server.isBlank ? { clusterId, generation: 1 } : null,
      );
    } catch (error) {
      onFatal(error instanceof Error ? error : new Error(messageOf(error)));
    }
  }
}
