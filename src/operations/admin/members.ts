import { hasCode, KvraftError, messageOf } from '../../common/errors.ts';
import type { ServerAddress } from '../../client/address.ts';
import type { Observation } from '../../server/problems/facts.ts';
import { withoutSuperseded } from '../../server/recovery/superseded.ts';
import type { Members } from '../../server/status/description.ts';
import type { Address, ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import { monitorAddress, serverAddress } from '../../server/config/addresses.ts';
import { openClusterKeys, openSecret } from '../../server/security/cluster-secret.ts';
import { secretOfEnvironment } from '../../server/config/security.ts';
import { askAt, statusRow } from '../../server/peers/admin-client.ts';
import { absenceOf } from '../../server/status/status.ts';
import { namesTlsFault } from '../../common/tls/tls-faults.ts';
import { outgoingTls } from '../../common/tls/tls-mode.ts';
import { AdminClient } from './admin-client.ts';
import type { Described } from './admin-link.ts';
import { findConfig } from '../../cli/connection/contexts.ts';
import { readCurrentConfig, tlsOf, type ServerOptions } from '../../cli/connection/servers.ts';
import { completesTls, explainRefusal, refusalIn } from './refusals.ts';
import { askMonitors, askStatus, replicatedServers, type MonitorRow, type StatusRow } from './status-rows.ts';

type MemberAddress = Address & { readonly id: number };

interface Statuses {
  readonly rows: readonly StatusRow[];
  readonly monitors: readonly MonitorRow[];
}

/** The members of a cluster, as discovered by an administrative command. */
export interface FoundMembers extends Members, ClusterKeys {
  /** The configuration file, or null if the members were discovered through a client port. */
  readonly file: string | null;
  /** Null if the command uses the configuration's certificate and secret instead of a user's credentials. */
  readonly admin: AdminClient | null;
  /** Returns the LogPort addresses of all servers, preferring the addresses that the servers report. */
  locate(rows: readonly StatusRow[]): readonly MemberAddress[];
  /** Requests the status of all servers and monitors. */
  ask(): Promise<Statuses>;
}

/** Discovers the members of a cluster from a configuration file, or by querying the specified servers. */
export async function findMembers(options: ServerOptions): Promise<FoundMembers> {
  const file = findConfig(options, process.env);
  if (file === null) return askNamed(options);
  const config = readCurrentConfig(file, process.env);
  const keys = await openClusterKeys({ ...config, ...tlsOf(options, config.tls) });
  return found({ ...config, file, admin: null }, keys, async () => {
    const rows = await askStatus(config.servers, keys);
    return askMoved(rows, config.servers, keys);
  });
}

/**
 * Also queries servers that were added or moved since the configuration was written, at the addresses that
 * the others report.
 */
async function askMoved(
  rows: readonly StatusRow[],
  configured: Members['servers'],
  keys: ClusterKeys,
): Promise<StatusRow[]> {
  const elsewhere = replicatedServers(rows).filter(({ id, hostname, logPort }) => {
    const named = configured.find((server) => server.id === id);
    return named?.hostname !== hostname || named.logPort !== logPort;
  });
  const moved = await askStatus(elsewhere, keys);
  const others = rows.filter(({ id }) => !moved.some((row) => row.id === id));
  return [...others, ...moved].toSorted((a, b) => a.id - b.id);
}

const OUTAGES = ['UNREACHABLE', 'TIMEOUT'];

/** Discovers the members through the specified servers, at least one of which must respond. */
async function askNamed(options: ServerOptions): Promise<FoundMembers> {
  const admin = await AdminClient.of(options);
  const given = admin.addresses;
  const keys = { tls: admin.tls, secret: openSecret(secretOfEnvironment(process.env)) };
  const ask = (address: ServerAddress): Promise<Described> => admin.describe(address);
  const answers = await Promise.allSettled(given.map(ask));
  const described = answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []));
  // A server that has been removed or replaced may still respond, with the members of its time.
  const current = withoutSuperseded(described.map(({ status }) => status));
  const [first] = described
    .filter(({ status }) => current.includes(status))
    .toSorted(
      (a, b) =>
        Number(b.status.leaderId !== null) - Number(a.status.leaderId !== null) ||
        b.status.term - a.status.term,
    );
  if (first === undefined) {
    const attempt = { addresses: given, usesTls: outgoingTls(keys.tls) !== null };
    const reasons = await Promise.all(
      answers.flatMap((answer) =>
        answer.status === 'rejected' ? [explainRefusal(answer.reason, attempt)] : [],
      ),
    );
    const refusal = reasons.find((reason) => reason instanceof KvraftError && !OUTAGES.includes(reason.code));
    throw refusal ?? new KvraftError('UNREACHABLE', reasons.map(messageOf).join('; '), { retryable: true });
  }
  const addressOf = (wanted: (answer: Described) => boolean): ServerAddress[] =>
    given.filter((_, at) => answers[at]?.status === 'fulfilled' && wanted(answers[at].value));
  admin.addresses = [...addressOf((answer) => answer === first), ...addressOf((answer) => answer !== first)];
  const members = found({ ...first.members, file: null, admin }, keys, () =>
    Promise.all(first.members.servers.map((server) => askServer(server, { first, described, keys, ask }))),
  );
  return { ...members, ask: async () => withRelayed(await members.ask(), admin) };
}

/**
 * Asks a server for the members that give a client no status: monitors, servers that refuse all clients, and those whose
 * disk has kept them from applying a new token. One that is healthy
 * by its own account keeps the failure, because clients cannot reach it.
 */
async function withRelayed({ rows, monitors }: Statuses, admin: AdminClient): Promise<Statuses> {
  if ([...rows, ...monitors].every((row) => row.up || row.reason === undefined)) return { rows, monitors };
  const relayed = await admin.ask<Observation>('cluster-members').catch(() => null);
  const refusesClients = (row: StatusRow): boolean =>
    row.up &&
    (row.waiting !== '' ||
      row.refusal !== '' ||
      (row.closed ?? '') !== '' ||
      row.integrity?.isQuarantined === true);
  const better = <Row extends StatusRow | MonitorRow>(row: Row, others: readonly Row[] = []): Row =>
    row.up ? row : (others.find(({ id }) => id === row.id) ?? row);
  return {
    rows: rows.map((row) => better(row, relayed?.servers.filter(refusesClients))),
    monitors: monitors.map((row) => better(row, relayed?.monitors)),
  };
}

/**
 * Runs an administrative command as the user. The peer ports serve a command that has a server's configuration, and one that has the
 * cluster secret instead of a permission, or meets servers before version 0.5.0.
 */
export async function administer<Result>(
  { admin }: FoundMembers,
  asUser: (admin: AdminClient) => Promise<Result>,
  atPeerPorts: () => Promise<Result>,
): Promise<Result> {
  if (admin === null) return atPeerPorts();
  try {
    return await asUser(admin);
  } catch (error) {
    if (hasCode(error, 'UNSUPPORTED_VERSION')) return atPeerPorts();
    if (hasCode(error, 'PERMISSION_DENIED')) return atPeerPorts().catch(() => Promise.reject(error as Error));
    throw error;
  }
}

const found = (
  members: Members & Pick<FoundMembers, 'file' | 'admin'>,
  keys: ClusterKeys,
  askServers: () => Promise<StatusRow[]>,
): FoundMembers => ({
  ...members,
  ...keys,
  locate(rows) {
    const moved = replicatedServers(rows);
    const servers = moved.length > 0 ? moved : members.servers;
    return servers.map((server) => ({ id: server.id, ...serverAddress(server, keys) }));
  },
  async ask() {
    const [rows, monitors] = await Promise.all([askServers(), askMonitors(members.monitors, keys)]);
    const addresses = members.monitors.map((monitor) => ({
      id: monitor.id,
      ...monitorAddress(monitor, keys),
    }));
    return {
      rows: await markRefusals(rows, this.locate(rows)),
      monitors: await markRefusals(monitors, addresses),
    };
  },
});

/** Marks the rows of members that refused the connection, and adds the remedy to their reason. */
const markRefusals = <Row extends StatusRow | MonitorRow>(
  rows: readonly Row[],
  addresses: readonly MemberAddress[],
): Promise<(Row & Pick<StatusRow, 'refused'>)[]> =>
  Promise.all(
    rows.map(async (row) => {
      const address = addresses.find(({ id }) => id === row.id);
      const { reason } = row as { readonly reason?: string };
      if (reason === undefined || address === undefined) return row;
      const refusal = await refusalIn(reason, {
        addresses: [address],
        usesTls: outgoingTls(address.tls ?? null) !== null,
      });
      return refusal === null ? row : { ...row, refused: true as const, reason: refusal };
    }),
  );

/**
 * Returns the status and the addresses of the members, for a command that sends requests to their peer ports. Throws
 * with the reason if no server accepts a connection there.
 */
export async function reachPeerPorts(
  members: FoundMembers,
): Promise<Statuses & { readonly addresses: readonly MemberAddress[] }> {
  const { rows, monitors } = await members.ask();
  const addresses = members.locate(rows);
  const atPeerPorts =
    members.file === null
      ? await markRefusals(await Promise.all(addresses.map((at) => statusRow(at.id, askAt(at)))), addresses)
      : rows;
  const absent = atPeerPorts.flatMap((row) => (row.up ? [] : [row]));
  if (absent.length < atPeerPorts.length) return { rows, monitors, addresses };
  const refusing = absent.find(({ refused }) => refused);
  if (refusing !== undefined) {
    const advice =
      members.file === null
        ? "; this command uses the peer ports: pass a server's configuration with --config"
        : '';
    throw new KvraftError('INVALID_CONFIG', absenceOf('server', refusing) + advice);
  }
  const reasons = absent.flatMap(({ reason }) => reason ?? []).join('; ');
  const message =
    members.file === null
      ? `this command needs the servers' peer port (LogPort), which cannot be reached from here: run it on a server's machine`
      : 'no server responded';
  throw new KvraftError('UNREACHABLE', reasons === '' ? message : `${message} (${reasons})`);
}

const NOT_SERVING = 'it is running, but does not serve this client: it may be rebuilding, or be overloaded';

/** The responses of the specified servers, and the means to query the others. */
interface Asked {
  readonly first: Described;
  readonly described: readonly Described[];
  readonly keys: ClusterKeys;
  readonly ask: (address: ServerAddress) => Promise<Described>;
}

/**
 * Returns a server's status from its earlier response or from its client port. Falls back to the LogPort,
 * which gives the reason for a failure and also works with old servers.
 */
async function askServer(
  server: Members['servers'][number],
  { first, described, keys, ask }: Asked,
): Promise<StatusRow> {
  const known = [first, ...described].find(({ status }) => status.id === server.id);
  if (known !== undefined) return { ...known.status, up: true };
  const address = first.clientAddresses.find(({ id }) => id === server.id);
  const response = address && (await ask(address).catch((error: unknown) => messageOf(error)));
  if (typeof response === 'object' && response.status.id === server.id)
    return { ...response.status, up: true };
  const notServing: StatusRow = { id: server.id, up: false, reason: NOT_SERVING };
  const isUnexplained = address !== undefined && typeof response === 'string' && !namesTlsFault(response);
  const tls = outgoingTls(keys.tls);
  // The peer port would refuse a client without a certificate, and report that as a problem.
  if (isUnexplained && tls?.expiresAtMs === null && (await completesTls(address))) return notServing;
  const [row = { id: server.id, up: false as const }] = await askStatus([server], keys);
  if (row.up || row.reason === undefined || !isUnexplained) return row;
  // A client needs no credentials for the peer port, so a refusal there shows only that the process runs.
  const attempt = { addresses: [serverAddress(server, keys)], usesTls: tls !== null };
  return (await refusalIn(row.reason, attempt)) === null ? row : notServing;
}
