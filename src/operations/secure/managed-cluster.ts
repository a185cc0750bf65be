/** A running cluster together with the directory that `kvraft init --secure` wrote for it. */
import { X509Certificate } from 'node:crypto';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { serverOf } from '../../replication/raft/types.ts';
import { serverAt, type NamedServer } from '../../server/config/configured-address.ts';
import { rpcAddress } from '../../server/config/listeners.ts';
import { secretNamesIn } from '../../server/security/cluster-secret.ts';
import { readKeysVersion, type KeyChange, type KeyReport } from '../../server/security/key-store.ts';
import { idsOf, listed } from '../../server/status/facts.ts';
import type { ServerStatus } from '../../server/status/status.ts';
import type { AdminClient } from '../admin/admin-client.ts';
import { exitCodeOf, exitCodes } from '../../common/exit-codes.ts';
import {
  adoptionIn,
  bundleIds,
  endAdoption,
  fingerprintsOf,
  newestBundle,
  readText,
  serversIn,
  writeMembers,
} from './bundles.ts';
import { serverDirectory } from './cluster-directory.ts';
import { installStep } from './instructions.ts';
import type { Reporter } from '../../common/reporter.ts';
import type { RpcRequestName } from '../../server/admin/admin.ts';
import { poll } from '../../base/retry.ts';
import type { Fields } from '../admin/admin-link.ts';
import type { ClientPorts } from '../admin/client-ports.ts';
import type { Patience } from '../admin/patience.ts';
import { refused } from '../refused.ts';
import type { Change } from '../change.ts';

/** A server reloads its files within a second. */
const RELOAD_MS_MAX = 15_000;
const POLL_MS = 250;

/** The parts of a bundle that a running server can take. */
export type KeyPart = 'certificate' | 'ca' | 'secret';

/** A cluster's directory, and the means to reach its servers. */
export interface LocatedCluster extends Change {
  readonly root: string;
  /** Discovers the members again with each call. */
  readonly connect: (patience?: Patience) => Promise<AdminClient>;
}

export class ManagedCluster {
  readonly root: string;
  /** Null if no server could be reached. Only the bundles can then be changed. */
  admin: ClientPorts | null = null;
  /** The last discovery of the members, or null. */
  discovered: AdminClient | null = null;
  /** The status of the server that knows the members best. */
  status: ServerStatus | null = null;
  /** Each server at the address where it runs or is expected. */
  servers: readonly NamedServer[];
  readonly reporter: Reporter;
  readonly #discover: LocatedCluster['connect'];
  /** The keys of each server, or why they are unknown. */
  readonly #reports = new Map<number, KeyReport | string>();

  /** Why `admin` is null. */
  #unreachable = '';

  private constructor({ root, connect, reporter }: LocatedCluster) {
    this.root = root;
    this.reporter = reporter;
    this.#discover = connect;
    this.servers = serversIn(newestBundle(root));
  }

  /** Throws if the directory is outdated or belongs to another cluster. `mayBeDown` tolerates that no server can be reached. */
  static async open(located: LocatedCluster, mayBeDown = false): Promise<ManagedCluster> {
    const cluster = new ManagedCluster(located);
    try {
      await cluster.#connect();
    } catch (error) {
      const isDown =
        exitCodeOf(error) === exitCodes.unreachable || /certificate has expired/.test(messageOf(error));
      if (error instanceof Error && error.message.includes('not from a trusted CA'))
        error.message += `; if the CA has been replaced, ${located.root} is an outdated copy`;
      if (!mayBeDown || !isDown) throw error;
      cluster.#unreachable = messageOf(error);
      return cluster;
    }
    const patience = cluster.discovered?.patience.nextBatch();
    await Promise.all(cluster.servers.map((server) => cluster.#report(server, patience)));
    cluster.#checkDirectory();
    if (!located.isDryRun) cluster.#writeMembers();
    return cluster;
  }

  /** Reads the members again after a change, and updates the directory. */
  async refresh(): Promise<void> {
    await this.#connect();
    this.#writeMembers();
  }

  reportOf(id: number): KeyReport | null {
    const report = this.#reports.get(id);
    return typeof report === 'object' ? report : null;
  }

  /** Throws unless every server has a bundle. */
  requireBundles(): void {
    const missing = this.servers.find(({ id }) => !bundleIds(this.root).includes(id));
    if (missing === undefined) return;
    const { id, hostname } = missing;
    throw refused(
      `${this.root} has no directory for server ${id}: run kvraft member replace ${id} ${hostname} to write it`,
    );
  }

  /** Makes the servers use these parts of their bundles, one server at a time. Returns those that do not. */
  async push(parts: readonly KeyPart[], done: string, servers = this.servers): Promise<NamedServer[]> {
    const failed: NamedServer[] = [];
    for (const server of servers) {
      const failure = await this.#pushTo(server, parts).then(() => null, messageOf);
      this.reporter.info(`server ${server.id} ${failure === null ? done : `was not updated: ${failure}`}`);
      if (failure !== null) failed.push(server);
    }
    return failed;
  }

  /** The error for servers that `push` has returned. `command` resumes the task. */
  unfinished(failed: readonly NamedServer[], command: string): KvraftError {
    this.reporter.info(
      `\nCorrect the cause, or replace a lost machine with kvraft member replace, and repeat ${command}.\nA server that refuses connections, as with an expired certificate, first needs its bundle:`,
    );
    for (const server of failed)
      this.reporter.info(`  ${installStep(serverDirectory(this.root, server.id), server.hostname)}`);
    return new KvraftError(
      'UNREACHABLE',
      `the change is unfinished, because of ${listed('server', idsOf(failed))}`,
      {
        retryable: true,
      },
    );
  }

  async #connect(): Promise<void> {
    const found = await (this.discovered?.again() ?? this.#discover());
    this.discovered = found;
    const { rows } = await found.status();
    const running = rows.flatMap((row) => (row.up ? row : []));
    const [status] = running.toSorted(
      (a, b) => Number(b.id === b.leaderId) - Number(a.id === a.leaderId) || b.commitIndex - a.commitIndex,
    );
    if (status === undefined) throw new KvraftError('UNREACHABLE', 'no server reported the member addresses');
    this.admin = found.clientPorts;
    this.status = status;
    this.servers = status.places
      .flatMap(({ id, at, to }) => {
        const endpoints = to ?? at;
        return endpoints === null ? [] : serverAt(id, endpoints);
      })
      .toSorted((a, b) => a.id - b.id);
  }

  async #report(server: NamedServer, patience?: Patience): Promise<void> {
    const report = await this.#ask(server, 'server-keys', {}, patience).catch((error: unknown) => {
      if (error instanceof KvraftError && error.code === 'PERMISSION_DENIED') throw error;
      return messageOf(error);
    });
    const isOther = typeof report === 'object' && report.server !== server.id;
    this.#reports.set(server.id, isOther ? `server ${report.server} runs at its address` : report);
  }

  #ask<Name extends RpcRequestName>(
    server: NamedServer,
    name: Name,
    request: Fields<Name>,
    patience?: Patience,
  ) {
    const { admin } = this;
    if (admin === null) return Promise.reject(new Error(this.#unreachable));
    const address = rpcAddress(server);
    if (patience === undefined) return admin.ask(name, request, address);
    return patience.wait(address, (impatience) => admin.ask(name, request, address, impatience));
  }

  #checkDirectory(): void {
    const reports = [...this.#reports.values()];
    if (reports.every((report) => typeof report === 'string'))
      throw refused(
        `no server has confirmed that it belongs to ${this.root}: ${[...new Set(reports)].join('; ')}`,
      );
    const newest = newestBundle(this.root);
    const secrets = secretNamesIn(readText(newest, 'cluster-secret'));
    for (const { id } of this.servers) {
      const report = this.reportOf(id);
      if (report === null) continue;
      if (report.version > readKeysVersion(newest) || !report.secrets.some((name) => secrets.includes(name)))
        throw refused(
          `server ${id} has newer or other keys than ${this.root}: use the current copy of the cluster's directory; if there is none, see docs/production.md#the-clusters-directory`,
        );
    }
  }

  /** A bundle for a server that has not been added yet is left alone. A server without a leader may know outdated members. */
  #writeMembers(): void {
    if (this.status?.leaderId == null) return;
    // A server with its own CA also answers before it is installed, but its keys have no version.
    for (const { id } of this.servers) if ((this.reportOf(id)?.version ?? 0) > 0) endAdoption(this.root, id);
    const known = [...this.servers.map(({ id }) => id), ...this.status.members.map(serverOf)];
    writeMembers(
      this.root,
      bundleIds(this.root).filter((id) => known.includes(id) && adoptionIn(this.root, id) === null),
      this.servers,
    );
  }

  async #pushTo(server: NamedServer, parts: readonly KeyPart[]): Promise<void> {
    const directory = serverDirectory(this.root, server.id);
    const read = (name: string): string => readText(directory, name);
    const change: KeyChange = {
      version: readKeysVersion(directory),
      ...(parts.includes('certificate') && { cert: read('server.pem'), key: read('server.key') }),
      ...(parts.includes('ca') && { ca: read('ca.pem') }),
      ...(parts.includes('secret') && { secret: read('cluster-secret') }),
    };
    const unknown = this.#reports.get(server.id);
    if (typeof unknown === 'string') throw new Error(unknown);
    await this.#ask(server, 'set-server-keys', change);
    const hasLoaded = async (): Promise<boolean> => {
      await this.#report(server);
      const report = this.reportOf(server.id);
      return report !== null && isApplied(change, report);
    };
    if (!(await poll(hasLoaded, { delayMs: POLL_MS, timeoutMs: RELOAD_MS_MAX })))
      throw new Error('it has not loaded the new files: see its log');
  }
}

const isApplied = ({ cert, ca, secret }: KeyChange, report: KeyReport): boolean =>
  (cert === undefined ||
    new X509Certificate(cert).fingerprint256 === fingerprintsOf(report.certificate).join()) &&
  (ca === undefined || fingerprintsOf(ca).join() === report.authorities.join()) &&
  (secret === undefined || secretNamesIn(secret).join() === report.secrets.join());
