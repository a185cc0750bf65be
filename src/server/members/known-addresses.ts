import { crc32 } from 'node:zlib';
import { messageOf } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { isSameEndpoints, type ServerEndpoints } from '../../net/server-address.ts';
import type { ConfiguredAddresses, AddressBook } from '../../replica/members/address-book.ts';
import type { Vfs } from '../../wal/vfs.ts';

const FILE = 'places.json';

interface Known {
  /** Where this server ran last. */
  readonly own: ServerEndpoints;
  /** What the configuration said of all servers when it was last obeyed. */
  readonly configured: Readonly<Record<string, ServerEndpoints>>;
}

export interface KnownAddressesOptions {
  readonly vfs: Vfs;
  /** The data folder of the server. */
  readonly folder: string;
  readonly serverId: number;
  /** What the configuration says now; it names this server. */
  readonly configured: ReadonlyMap<number, ServerEndpoints>;
  readonly logger: Logger;
}

/**
 * What a server remembers from its last run, once its cluster has the places of servers in the replicated state. By it the server sees
 * which places somebody has changed in the configuration since then: such a change is a move. Any other difference is an old
 * configuration, and the cluster's places hold. Without the file, the configuration holds until the cluster says more.
 */
export class KnownAddresses {
  readonly #options: KnownAddressesOptions;
  readonly #path: string;
  #known: Known | null;
  /** Where this server is to run. */
  readonly own: ServerEndpoints;

  constructor(options: KnownAddressesOptions) {
    const { folder, serverId, configured } = options;
    this.#options = options;
    this.#path = `${folder}/${FILE}`;
    this.#known = readKnown(options.vfs, this.#path);
    const own = configured.get(serverId) as ServerEndpoints;
    this.own = this.changed.has(serverId) ? own : (this.#known?.own ?? own);
  }

  /** The servers that somebody has given another place. */
  get changed(): Set<number> {
    const { configured: before = {} } = this.#known ?? {};
    const isChanged = (server: number, place: ServerEndpoints): boolean =>
      before[server] !== undefined && !isSameEndpoints(before[server], place);
    const { configured } = this.#options;
    return new Set([...configured].filter(([server, place]) => isChanged(server, place)).map(([id]) => id));
  }

  /** For the replica. */
  get places(): ConfiguredAddresses {
    return { own: this.own, servers: this.#options.configured, changed: this.changed };
  }

  /** The cluster may say something else now. */
  update({ own, isReplicated, unsettled }: Pick<AddressBook, 'own' | 'isReplicated' | 'unsettled'>): void {
    if (!isReplicated) return;
    const before = this.#known?.configured;
    const configured = [...this.#options.configured].map(([server, place]) => {
      return [server, unsettled.has(server) ? (before?.[server] ?? place) : place];
    });
    const { host, logPort, clients } = own ?? this.own;
    const known: Known = { own: { host, logPort, clients }, configured: Object.fromEntries(configured) };
    if (JSON.stringify(known) === JSON.stringify(this.#known)) return;
    this.#known = known;
    try {
      writeKnown(this.#options.vfs, this.#path, known);
    } catch (error) {
      // The disk may be full, and this is no reason to end.
      this.#options.logger.warn({ error: messageOf(error) }, `cannot write ${this.#path}`);
    }
  }
}

/** Where the server of this data folder ran last; null where its cluster does not know places. */
export const lastPlace = (vfs: Vfs, folder: string): ServerEndpoints | null =>
  readKnown(vfs, `${folder}/${FILE}`)?.own ?? null;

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
  const file = vfs.open(`${path}.new`, true);
  try {
    file.truncateSync(0);
    const text = `${JSON.stringify({ ...known, checksum: checksumOf(known) }, null, 2)}\n`;
    file.writeSync([Buffer.from(text, 'utf8')], 0);
    file.syncSync();
  } finally {
    file.close();
  }
  vfs.rename(`${path}.new`, path);
}

const checksumOf = (known: Known): number => crc32(JSON.stringify(known));
