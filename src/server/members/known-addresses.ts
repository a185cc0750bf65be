import { crc32 } from 'node:zlib';
import { messageOf } from '../../common/errors.ts';
import type { FailureLog } from '../../common/failure-log.ts';
import { isSameEndpoints, type ServerEndpoints } from '../../replication/net/server-address.ts';
import type { ConfiguredAddresses, AddressBook } from '../../replication/replica/members/address-book.ts';
import { replaceFileOn, type Vfs } from '../../storage/wal/vfs.ts';

const FILE = 'places.json';

interface Known {
  /** The endpoints at which this server last ran. */
  readonly own: ServerEndpoints;
  /** The configured endpoints of all servers, as of the last time they were accepted. */
  readonly configured: Readonly<Record<string, ServerEndpoints>>;
}

export interface KnownAddressesOptions {
  readonly vfs: Vfs;
  /** The server's data directory. */
  readonly directory: string;
  readonly serverId: number;
  /** The endpoints in the current configuration, which must include this server. */
  readonly configured: ReadonlyMap<number, ServerEndpoints>;
  /** See `ConfiguredAddresses`. */
  readonly recorded?: ConfiguredAddresses['recorded'];
  readonly logger: FailureLog;
}

/**
 * The addresses that a server remembers from its last run, once the cluster keeps addresses in the replicated
 * state. An address that was edited in the configuration since that run is a move. Any other difference means
 * that the configuration is outdated, and the cluster's addresses win. Without the file, the configuration
 * applies until the cluster reports otherwise.
 */
export class KnownAddresses {
  readonly #options: KnownAddressesOptions;
  readonly #path: string;
  #known: Known | null;
  #isSaved = true;
  /** The endpoints at which this server must listen. */
  readonly own: ServerEndpoints;

  constructor(options: KnownAddressesOptions) {
    const { directory, serverId, configured } = options;
    this.#options = options;
    this.#path = `${directory}/${FILE}`;
    this.#known = readKnown(options.vfs, this.#path);
    const own = configured.get(serverId) as ServerEndpoints;
    this.own = this.changed.has(serverId) ? own : (this.#known?.own ?? own);
  }

  /** The servers whose address was edited in the configuration since the last run. */
  get changed(): Set<number> {
    const { configured: before = {} } = this.#known ?? {};
    const isChanged = (server: number, endpoints: ServerEndpoints): boolean =>
      before[server] !== undefined && !isSameEndpoints(before[server], endpoints);
    const { configured } = this.#options;
    return new Set(
      [...configured].filter(([server, endpoints]) => isChanged(server, endpoints)).map(([id]) => id),
    );
  }

  /** The addresses with which the replica starts. */
  get addresses(): ConfiguredAddresses {
    const { configured: servers, recorded } = this.#options;
    return { own: this.own, servers, recorded, changed: this.changed };
  }

  /** Saves the addresses if they have changed. Call this after every change of the address book. */
  update({ own, isReplicated, unsettled }: Pick<AddressBook, 'own' | 'isReplicated' | 'unsettled'>): void {
    if (!isReplicated) return;
    const before = this.#known?.configured;
    const configured = [...this.#options.configured].map(([server, endpoints]) => {
      return [server, unsettled.has(server) ? (before?.[server] ?? endpoints) : endpoints];
    });
    // An edit that the cluster has not recorded can still be reverted, and the previous address must then apply.
    const previous = unsettled.has(this.#options.serverId) ? this.#known?.own : undefined;
    const { host, logPort, clients } = previous ?? own ?? this.own;
    const known: Known = { own: { host, logPort, clients }, configured: Object.fromEntries(configured) };
    if (JSON.stringify(known) === JSON.stringify(this.#known)) return;
    this.#known = known;
    this.#isSaved = false;
    this.save();
  }

  /** Writes the file if it is outdated. Call this regularly, to repeat a write that has failed. */
  save(): void {
    if (this.#isSaved || this.#known === null) return;
    const { vfs, logger } = this.#options;
    try {
      writeKnown(vfs, this.#path, this.#known);
      this.#isSaved = true;
      logger.succeeded('address-file');
    } catch (error) {
      // The disk may be full, which is no reason to stop the server.
      logger.failed('address-file', `cannot write ${this.#path}`, { error: messageOf(error) });
    }
  }
}

/**
 * The endpoints at which the server with this data directory last ran, or null if its cluster does not
 * replicate addresses.
 */
export const lastEndpoints = (vfs: Vfs, directory: string): ServerEndpoints | null =>
  readKnown(vfs, `${directory}/${FILE}`)?.own ?? null;

function readKnown(vfs: Vfs, path: string): Known | null {
  if (!vfs.exists(path)) return null;
  try {
    const { checksum, ...known } = JSON.parse(Buffer.from(vfs.readFile(path)).toString('utf8')) as Known & {
      readonly checksum: number;
    };
    return checksum === checksumOf(known) ? known : null;
  } catch {
    return null;
  }
}

function writeKnown(vfs: Vfs, path: string, known: Known): void {
  replaceFileOn(vfs, path, `${JSON.stringify({ ...known, checksum: checksumOf(known) }, null, 2)}\n`);
}

const checksumOf = (known: Known): number => crc32(JSON.stringify(known));
