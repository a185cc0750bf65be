import { KvraftError } from '../../common/errors.ts';
import { randomHex } from '../../replication/replica/members/identity.ts';
import type { Audit } from '../service/access/audit.ts';
import type { AdminCaller } from '../service/admin.ts';
import { activityPeers } from '../cluster/activity-peers.ts';
import { Diagnostics, type DiagnosticsParts } from '../cluster/diagnostics.ts';
import { randomPrng } from '../../base/random-prng.ts';
import { LocalSpace, type SpaceParts } from '../space/local-space.ts';
import { askAt } from '../peers/admin-client.ts';
import { answerClient, answerPeer, type ClientRow } from './dispatch.ts';
import { adminRequests, type AdminHost } from './requests.ts';

/** By default, a server that takes longer to respond counts as down, because a request to all servers waits for the slowest. */
const ANSWER_MS_MAX = 800;
/** A report can take a busy server longer, and one that is connected to this server is not down. */
const REPORT_MS_MAX = 5_000;

export type AdminParts = Omit<DiagnosticsParts, 'ask' | 'askForReport' | 'monitors'> &
  SpaceParts &
  Omit<AdminHost, 'processId' | 'diagnostics' | 'space' | 'ask' | 'askForReport' | 'addressOf'> & {
    readonly transport: { connected(server: number): boolean };
    readonly audit: Audit | null;
  };

type Rows = typeof adminRequests;
export type PeerRequestName = Exclude<keyof Rows, ClientRequestName>;
type ClientRequestName = { [N in keyof Rows]: Rows[N]['needs'] extends 'secret' ? never : N }[keyof Rows];
export type RequestOf<N extends keyof Rows> = Parameters<Rows[N]['handle']>[1];
export type ResponseOf<N extends keyof Rows> = Awaited<ReturnType<Rows[N]['handle']>>;

/** The requests that the command line sends to a client port. */
const RPC_REQUESTS = [
  'cluster-usage',
  'cluster-disks',
  'cluster-top',
  'cluster-slow',
  'cluster-compact',
  'cluster-change',
  'cluster-adopt',
  'cluster-members',
  'cluster-finish-upgrade',
  'server-keys',
  'server-configuration',
  'set-server-keys',
  'write-back',
] as const satisfies ClientRequestName[];

export type RpcRequestName = (typeof RPC_REQUESTS)[number];

/** Serves the administrative requests of one server. */
export class Admin {
  readonly processId = randomHex(randomPrng(), 4);
  readonly diagnostics: Diagnostics;
  readonly space: LocalSpace;
  readonly #host: AdminHost;
  readonly #audit: Audit | null;
  #onOpen = (): void => undefined;
  readonly #opened = new Promise<void>((resolve) => (this.#onOpen = resolve));

  constructor(parts: AdminParts) {
    const addressOf: AdminHost['addressOf'] = (server) => parts.directory.addressOf(server);
    const ask: AdminHost['ask'] = async (server, message, timeoutMs = ANSWER_MS_MAX) => {
      if (server === parts.serverId) return answerPeer(adminRequests, this.#host, message);
      const address = addressOf(server);
      if (address === undefined) throw new KvraftError('NOT_FOUND', `the cluster has no server ${server}`);
      return askAt(address, timeoutMs)(message);
    };
    const askForReport: AdminHost['askForReport'] = (server, message) =>
      ask(server, message, parts.transport.connected(server) ? REPORT_MS_MAX : ANSWER_MS_MAX);
    const monitors = parts.directory.monitors.map(({ id, address }) => ({
      id,
      ask: askAt(address, ANSWER_MS_MAX),
    }));
    this.diagnostics = new Diagnostics({ ...parts, monitors, ask, askForReport });
    this.space = new LocalSpace(parts);
    this.#host = {
      ...parts,
      space: this.space,
      processId: this.processId,
      diagnostics: this.diagnostics,
      ask,
      askForReport,
      addressOf,
    };
    this.#audit = parts.audit;
    const servers = (): number[] => [
      ...new Set([parts.serverId, ...parts.directory.servers.map(({ id }) => id)]),
    ];
    parts.service.activity.peers = activityPeers(servers, ask);
  }

  /** Starts answering requests at the LogPort. Scripts take a response there to mean that clients can connect. */
  open(): void {
    this.#onOpen();
  }

  /** Sends a LogPort request to any server, including this one. */
  ask(server: number, message: object): Promise<unknown> {
    return this.#host.ask(server, message);
  }

  /** Handles a LogPort message from the address `from`. Rejects only because of a bug. */
  async answer(message: unknown, from: string): Promise<unknown> {
    await this.#opened;
    return answerPeer(adminRequests, this.#host, message, (entry) =>
      this.#audit?.record({ atMs: this.#host.clock.wallMs(), user: '', from, protocol: 'admin', ...entry }),
    );
  }

  /** Handles a request of the RPC protocol, whose name and fields have not been validated. Rejects only with a `KvraftError`. */
  async requestByName(name: string, request: object, caller: AdminCaller): Promise<unknown> {
    const known = RPC_REQUESTS.find((each) => each === name);
    if (known !== undefined) return this.request(known, request, caller);
    const message = `this server does not know the request ${JSON.stringify(name)}: upgrade it`;
    throw new KvraftError('UNSUPPORTED_VERSION', message);
  }

  /** Admits the caller as for the request `status`, but returns the result of `read`, which can be much cheaper than a whole status. */
  partOfStatus<Part>(read: () => Part, caller: AdminCaller): Promise<Part> {
    const { needs, shape } = adminRequests.status;
    const row = { needs, shape, handle: read } as ClientRow<AdminHost, unknown, Part>;
    return answerClient(row, this.#host, {}, caller);
  }

  /** Handles a client's administrative request. Rejects only with a `KvraftError`. */
  request<Name extends ClientRequestName>(
    name: Name,
    request: RequestOf<Name>,
    caller: AdminCaller,
  ): Promise<ResponseOf<Name>> {
    const row = adminRequests[name] as unknown as ClientRow<AdminHost, unknown, ResponseOf<Name>>;
    return answerClient(row, this.#host, request, caller);
  }
}
