/**
 * Administers a cluster through two transports. The client ports (`client-ports.ts`) serve a user. The peer ports (`peer-port.ts`)
 * serve a command that has a server's configuration, or has the cluster secret instead of a permission.
 */
import type { ServerAddress } from '../../client/address.ts';
import { hasCode, KvraftError, messageOf } from '../../common/errors.ts';
import { namesOutdatedServer } from '../../common/outdated-servers.ts';
import { namesTlsFault } from '../../common/tls/tls-faults.ts';
import { outgoingTls } from '../../common/tls/tls-mode.ts';
import { addressText, isRefusedByMachine, type ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import type { RequestOf, ResponseOf } from '../../server/admin/admin.ts';
import { withoutSuperseded } from '../../server/recovery/superseded.ts';
import { openSecret } from '../../server/security/cluster-secret.ts';
import type { Members } from '../../server/status/description.ts';
import { absenceOf, assignsVotes, type MonitorStatus } from '../../server/status/member-status.ts';
import type { Described } from './admin-link.ts';
import type { ClientPorts } from './client-ports.ts';
import { Patience } from './patience.ts';
import { monitorPort, serverPort, statusesAt, supportedRow, type PeerPort } from './peer-port.ts';
import type { ClusterRequestName, KeyFiles } from './peer-requests.ts';
import { attemptAt, completesTls, connectionError, explainRefusal, refusalIn } from './refusals.ts';
import { replicatedServers, type MonitorRow, type StatusRow } from './status-rows.ts';

const OUTAGES = ['UNREACHABLE', 'TIMEOUT'];
const NOT_SERVING = 'it is running, but does not serve this client: it may be rebuilding, or be overloaded';

interface Statuses {
  readonly rows: readonly StatusRow[];
  readonly monitors: readonly MonitorRow[];
}

/** The client ports, and the responses with which they were discovered, the most recent first. */
interface Discovery {
  readonly ports: ClientPorts;
  readonly described: readonly [Described, ...Described[]];
}

export class AdminClient {
  readonly members: Members;
  /** Knows the members that have sent nothing, so that later requests do not wait for them. */
  readonly patience: Patience;
  readonly #keys: ClusterKeys;
  readonly #files: KeyFiles;
  readonly #discovery: Discovery | null;
  #statuses: Promise<Statuses> | null = null;

  /** Without a discovery, the client uses only the peer ports. */
  constructor(
    config: Members & KeyFiles,
    keys: ClusterKeys,
    discovery: Discovery | null = null,
    patience = new Patience(),
  ) {
    this.patience = patience;
    this.members = config;
    this.#keys = keys;
    this.#files = config;
    this.#discovery = discovery;
  }

  /** Learns the members from these client ports, at least one of which must respond. */
  static async discover(
    ports: ClientPorts,
    secret: KeyFiles['secret'],
    patience = new Patience(),
  ): Promise<AdminClient> {
    const keys = { tls: ports.tls, secret: openSecret(secret) };
    const given = ports.addresses;
    const answers = await Promise.allSettled(
      given.map(async (address) => ({ address, ...(await describe(address, ports, patience)) })),
    );
    const all = answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value : []));
    // A server that has been removed or replaced may still respond, with the members of its time.
    const current = withoutSuperseded(all.map(({ status }) => status));
    const [first] = all
      .filter(({ status }) => current.includes(status))
      .toSorted(
        ({ status: a }, { status: b }) =>
          Number(b.leaderId !== null) - Number(a.leaderId !== null) || b.term - a.term,
      );
    if (first === undefined) {
      const reasons = await Promise.all(
        answers
          .filter((answer) => answer.status === 'rejected')
          .map(({ reason }) => explainRefusal(reason, attemptAt(given, ports.tls))),
      );
      const refusal = reasons.find(
        (reason) => reason instanceof KvraftError && !OUTAGES.includes(reason.code),
      );
      throw refusal ?? new KvraftError('UNREACHABLE', reasons.map(messageOf).join('; '), { retryable: true });
    }
    const described = [first, ...all.filter((each) => each !== first)] as const;
    ports.addresses = described.map(({ address }) => address);
    return new AdminClient({ ...first.members, tls: null, secret }, keys, { ports, described }, patience);
  }

  /** A client with the members and the status of this moment. It does not ask the members that were silent. */
  async again(): Promise<AdminClient> {
    const patience = this.patience.nextBatch();
    if (this.#discovery === null)
      return new AdminClient({ ...this.members, ...this.#files }, this.#keys, null, patience);
    const { ports, described } = this.#discovery;
    // The server that has answered may have been removed since.
    const others = described[0].clientAddresses.filter(({ id }) =>
      described.every(({ status }) => status.id !== id),
    );
    ports.addresses = [...ports.addresses, ...others];
    return AdminClient.discover(ports, this.#files.secret, patience);
  }

  /** Null if the client has a server's configuration instead of a user's credentials. */
  get clientPorts(): ClientPorts | null {
    return this.#discovery?.ports ?? null;
  }

  /** The secret that this client has for the peer ports. With a server's configuration, the servers have the same. */
  get secret(): KeyFiles['secret'] {
    return this.#files.secret;
  }

  /** The status of all servers and monitors at the time of the first call. */
  status(): Promise<Statuses> {
    return (this.#statuses ??= this.#collectStatus());
  }

  /** The status of the servers. Throws with the reason if none of them can take a request. */
  async respondingServers(): Promise<readonly StatusRow[]> {
    return (await (this.#discovery === null ? this.#reachPeers() : this.status())).rows;
  }

  /** Sends a request through the transport that can serve it. */
  async ask<Name extends ClusterRequestName>(
    name: Name,
    request: RequestOf<Name>,
    onLine: (line: string) => void = () => undefined,
  ): Promise<ResponseOf<Name>> {
    const atPeerPorts = async (): Promise<ResponseOf<Name>> => {
      const { peerRequests } = await import('./peer-requests.ts');
      return peerRequests[name]({ ...(await this.#reachPeers()), files: this.#files, onLine }, request);
    };
    if (this.clientPorts === null) return atPeerPorts();
    return this.clientPorts.ask(name, request).catch((error: unknown) => {
      if (hasCode(error, 'PERMISSION_DENIED'))
        return atPeerPorts().catch(() => Promise.reject(error as Error));
      throw error;
    });
  }

  get #monitors(): PeerPort<MonitorStatus>[] {
    return this.members.monitors.map((monitor) => monitorPort(monitor, this.#keys));
  }

  #portsOf(servers: Members['servers']): PeerPort[] {
    return servers.map((server) => serverPort(server, this.#keys));
  }

  /** Prefers the addresses that the servers report. */
  #servers(rows: readonly StatusRow[]): PeerPort[] {
    const reported = replicatedServers(rows);
    return this.#portsOf(reported.length > 0 ? reported : this.members.servers);
  }

  async #collectStatus(): Promise<Statuses> {
    const discovery = this.#discovery;
    if (discovery?.described[0].isRedisPort === true) {
      const { servers } = await discovery.ports.ask('cluster-members', {});
      return { rows: servers.map((row) => supportedRow(row.id, row)), monitors: [] };
    }
    const [servers, monitors] = await Promise.all([
      discovery === null
        ? this.#askConfigured()
        : Promise.all(
            this.#portsOf(this.members.servers).map((peer) => statusAsUser(peer, discovery, this.patience)),
          ),
      statusesAt(this.#monitors, this.patience),
    ]);
    const statuses = {
      rows: await markRefusals(servers, this.#servers(servers)),
      monitors: await markRefusals(monitors, this.#monitors),
    };
    return discovery === null ? statuses : this.#withRelayed(statuses, discovery);
  }

  /** A server would wait for a silent member too, and learn nothing. */
  async #withRelayed(statuses: Statuses, { ports, described }: Discovery): Promise<Statuses> {
    const silent = described[0].clientAddresses.filter((address) => this.patience.isSilent(address));
    const servers = statuses.rows.filter(({ id }) => silent.every((address) => address.id !== id));
    const isComplete = [...servers, ...statuses.monitors].every((row) => row.up || row.reason === undefined);
    return isComplete ? statuses : withRelayed(statuses, ports);
  }

  /** Also asks the servers that were added or moved since the configuration was written, at the addresses that the others report. */
  async #askConfigured(): Promise<StatusRow[]> {
    const configured = this.members.servers;
    const rows = await statusesAt(this.#portsOf(configured), this.patience);
    const elsewhere = replicatedServers(rows).filter(({ id, hostname, logPort }) => {
      // The address that a `redis-server` announces may not be reachable from its own container.
      if (rows.some((row) => row.up && row.id === id && assignsVotes(row))) return false;
      const named = configured.find((server) => server.id === id);
      return named?.hostname !== hostname || named.logPort !== logPort;
    });
    const moved = await statusesAt(this.#portsOf(elsewhere), this.patience);
    const others = rows.filter(({ id }) => !moved.some((row) => row.id === id));
    return [...others, ...moved].toSorted((a, b) => a.id - b.id);
  }

  /** Throws with the reason if no server accepts a connection at its peer port. */
  async #reachPeers() {
    const { rows } = await this.status();
    const servers = this.#servers(rows);
    const isUser = this.#discovery !== null;
    const atPeerPorts = isUser
      ? await markRefusals(await statusesAt(servers, this.patience.nextBatch()), servers)
      : rows;
    const absent = atPeerPorts.filter((row) => !row.up);
    if (absent.length < atPeerPorts.length) return { rows, servers, monitors: this.#monitors };
    const refusing = absent.find(({ refused }) => refused);
    const advice = isUser
      ? "; this command uses the peer ports: pass a server's configuration with --config"
      : '';
    if (refusing !== undefined)
      throw new KvraftError('INVALID_CONFIG', absenceOf('server', refusing) + advice);
    const reasons = absent.flatMap(({ reason }) => reason ?? []).join('; ');
    const message = isUser
      ? `this command needs the servers' peer port (LogPort), which cannot be reached from here: run it on a server's machine`
      : 'no server responded';
    throw new KvraftError('UNREACHABLE', reasons === '' ? message : `${message} (${reasons})`);
  }
}

const describe = (address: ServerAddress, ports: ClientPorts, patience: Patience): Promise<Described> =>
  patience.wait(address, (impatience) => ports.describe(address, impatience));

const refusalAt = ({ address }: PeerPort<unknown>, reason: string): Promise<string | null> =>
  refusalIn(reason, attemptAt([address], address.tls));

/** Marks the rows of members that refused the connection, and adds the remedy to their reason. */
const markRefusals = <Status extends { readonly id: number }>(
  rows: readonly StatusRow<Status>[],
  peers: readonly PeerPort<Status>[],
): Promise<StatusRow<Status>[]> =>
  Promise.all(
    rows.map(async (row) => {
      const peer = peers.find(({ id }) => id === row.id);
      if (row.up || row.refused || row.reason === undefined || peer === undefined) return row;
      const reason = await refusalAt(peer, row.reason);
      return reason === null ? row : { ...row, refused: true as const, reason };
    }),
  );

/**
 * Returns a server's status from its earlier response or from its client port. Falls back to the peer port, which gives the reason
 * for a failure.
 */
async function statusAsUser(
  peer: PeerPort,
  { ports, described }: Discovery,
  patience: Patience,
): Promise<StatusRow> {
  const { id } = peer;
  const address = described[0].clientAddresses.find((each) => each.id === id);
  const response =
    described.find(({ status }) => status.id === id) ??
    (address && (await describe(address, ports, patience).catch(messageOf)));
  if (typeof response === 'object' && response.status.id === id) return { ...response.status, up: true };
  const failure = typeof response === 'string' ? response : '';
  if (namesOutdatedServer(failure)) return { id, up: false, refused: true, reason: failure };
  if (address !== undefined && patience.isSilent(address)) return { id, up: false, reason: failure };
  if (outgoingTls(ports.tls)?.expiresAtMs === null)
    return absenceWithoutCertificate(peer, address, failure, patience);
  if (failure === '' || namesTlsFault(failure)) return peer.status(patience);
  const row = await peer.status(patience);
  // A client needs no credentials for the peer port, so a refusal there shows only that the process runs.
  return row.up || row.reason === undefined || (await refusalAt(peer, row.reason)) === null
    ? row
    : { id, up: false, reason: NOT_SERVING };
}

/**
 * Finds out why a client port gave no status, without a TLS handshake at the peer port. That port would refuse a client without a
 * certificate, and report it as a problem.
 */
async function absenceWithoutCertificate(
  { id, address }: PeerPort,
  clientPort: ServerAddress | undefined,
  failure: string,
  patience: Patience,
): Promise<StatusRow> {
  const absent = (reason: string): StatusRow => ({ id, up: false, reason });
  if (namesTlsFault(failure)) return absent(failure);
  const [isSecured, clientError, peerError] = await Promise.all([
    clientPort !== undefined && completesTls(clientPort),
    clientPort && connectionError(clientPort),
    patience.wait(address, (impatience) => connectionError(address, impatience)),
  ]);
  if (isSecured) return absent(NOT_SERVING);
  if (peerError !== null)
    return isRefusedByMachine(peerError) ? { id, up: false } : absent(peerError.message);
  // A starting server opens its peer port first. The kernel accepts connections at both ports of a frozen one.
  return absent(
    clientError === null ? `the server at ${addressText(address)} does not respond` : NOT_SERVING,
  );
}

/**
 * Asks a server for the members that give a client no status: monitors, servers that refuse all clients, and those whose
 * disk has kept them from applying a new token. One that is healthy by its own account keeps the failure, because clients cannot reach it.
 */
async function withRelayed({ rows, monitors }: Statuses, ports: ClientPorts): Promise<Statuses> {
  const relayed = await ports.ask('cluster-members', {}).catch(() => null);
  const refusesClients = (row: StatusRow): boolean =>
    row.up && (row.waiting !== '' || row.refusal !== '' || row.closed !== '' || row.integrity.isQuarantined);
  const better = <Row extends StatusRow | MonitorRow>(row: Row, others: readonly Row[] = []): Row =>
    row.up ? row : (supportedRow(row.id, others.find(({ id }) => id === row.id) ?? row) as Row);
  return {
    rows: rows.map((row) => better(row, relayed?.servers.filter(refusesClients))),
    monitors: monitors.map((row) => better(row, relayed?.monitors)),
  };
}
