import { crc32 } from 'node:zlib';
import { KvraftError, messageOf } from '../../base/errors.ts';
import type { Prng } from '../../base/prng.ts';
import {
  describeRelease,
  isOtherDraft,
  needFor,
  RELEASE,
  RELEASE_1,
  type ReleaseNeed,
} from '../../base/releases.ts';
import { memberId, type MemberId } from '../../raft/types.ts';
import type { Vfs } from '../../wal/vfs.ts';

/** What replicates: a Raft group of all servers, or a primary and a backup that a view service appoints. */
export type EngineName = 'raft' | 'primary-backup';

const FILE = 'identity.json';
/** Of a folder that kvraft 0.1.0 can go on with. */
const FORMAT_1 = 1;
/** Of one that it must not touch: it refuses any format but its own, and changes nothing. */
const FORMAT = 2;

interface IdentityFile {
  format: number;
  /** With `FORMAT`: the release that a program must know to go on with this folder. */
  needs?: ReleaseNeed;
  serverId: number;
  /** How often this server was rebuilt with an empty folder. */
  generation: number;
  /** 16 hexadecimal digits, drawn when the folder was made. */
  incarnation: string;
  /** Empty until the founding of the cluster was applied here. */
  clusterId: string;
  /** The server ids of the configuration by which this folder takes part in the founding of a cluster. */
  foundingServers: number[];
  /** Whether a log was made in this folder: from then on, a folder without one has lost it. */
  logCreated: boolean;
  /** Who writes that log. */
  engine?: EngineName;
  /** The incarnation that each member was first seen with, where the log may not say yet. */
  pins: Record<string, string>;
  /** A cluster that this server heard of while it belonged to none: it founds no other one. */
  heardOf?: string;
}

/** As it lies on the disk. */
interface SealedFile extends IdentityFile {
  /** CRC-32 of all the rest, as JSON without spaces. Files of early versions have none. */
  checksum?: number;
}

export interface IdentitySetup {
  readonly serverId: number;
  /** The server ids of the configuration. */
  readonly foundingServers: readonly number[];
  readonly prng: Prng;
  /** The newest release that this program knows; absent: that of today. Simulations mix them. */
  readonly release?: number;
}

/** Who a data folder is. Kept in a small file of its own that is replaced atomically. */
export class Identity {
  readonly #vfs: Vfs;
  readonly #folder: string;
  #file: IdentityFile;
  /** The newest release that this program knows. */
  readonly release: number;

  private constructor(vfs: Vfs, folder: string, file: IdentityFile, release = RELEASE) {
    this.#vfs = vfs;
    this.#folder = folder;
    this.#file = file;
    this.release = release;
  }

  /** Reads the folder's identity, or makes one where the folder is new. Refuses the folder of another server. */
  static open(vfs: Vfs, folder: string, setup: IdentitySetup): Identity {
    vfs.makeDirectory(folder);
    const path = `${folder}/${FILE}`;
    if (!vfs.exists(path)) {
      const log = `${folder}/log`;
      // It is the first file that is made in a folder.
      if (vfs.exists(log) && vfs.list(log).length > 0) {
        throw new KvraftError('STORE_DAMAGED', `${path} is missing beside ${log}: restore it from a backup`);
      }
      return Identity.create(vfs, folder, setup, { generation: 0, clusterId: '' });
    }
    const file = parse(path, vfs.readFile(path));
    if (file.serverId !== setup.serverId) {
      throw new KvraftError(
        'INVALID_CONFIG',
        `${folder} is the data folder of server ${file.serverId}, not of server ${setup.serverId}: ` +
          'give each server a folder of its own',
      );
    }
    const identity = new Identity(vfs, folder, file, setup.release);
    const { needs } = identity;
    if (needs.release > identity.release) {
      throw new KvraftError(
        'UNSUPPORTED_VERSION',
        `${folder} belongs to a cluster of release ${needs.release}, and this kvraft knows release ${identity.release}: ` +
          `run version ${needs.version} or newer; nothing was changed`,
      );
    }
    if (isOtherDraft(needs)) {
      throw new KvraftError(
        'UNSUPPORTED_VERSION',
        `${folder} holds data of ${describeRelease(needs)}, but this build implements ` +
          `${describeRelease(needFor(needs.release))}; nothing was changed: run the build that wrote the directory, ` +
          'or use that build to export the keys and load them into a new cluster',
      );
    }
    return identity;
  }

  static exists(vfs: Vfs, folder: string): boolean {
    return vfs.exists(`${folder}/${FILE}`);
  }

  /** Makes the identity of an empty folder: of a first life, or of one that a rebuilt server begins. */
  static create(
    vfs: Vfs,
    folder: string,
    { serverId, foundingServers, prng, release }: IdentitySetup,
    { generation, clusterId }: { generation: number; clusterId: string },
  ): Identity {
    const file = {
      format: FORMAT_1,
      serverId,
      generation,
      incarnation: randomHex(prng, 2),
      clusterId,
      foundingServers: inOrder(foundingServers),
      logCreated: false,
      pins: {},
    };
    const identity = new Identity(vfs, folder, file, release);
    identity.#save();
    return identity;
  }

  get member(): MemberId {
    return memberId(this.#file.serverId, this.#file.generation);
  }

  get incarnation(): string {
    return this.#file.incarnation;
  }

  get clusterId(): string {
    return this.#file.clusterId;
  }

  get foundingServers(): readonly number[] {
    return this.#file.foundingServers;
  }

  /** The configuration names these now. A cluster that was heard of was founded by those that it named before. */
  reconfigure(servers: readonly number[]): void {
    const foundingServers = inOrder(servers);
    const isNews = foundingServers.join() !== this.foundingServers.join();
    if (!isNews || this.clusterId !== '' || this.heardOf !== '') return;
    this.#file.foundingServers = foundingServers;
    this.#save();
  }

  get logCreated(): boolean {
    return this.#file.logCreated;
  }

  /** The cluster that was heard of before this folder belonged to one; empty where none was. */
  get heardOf(): string {
    return this.#file.heardOf ?? '';
  }

  hearOf(clusterId: string): void {
    this.#file.heardOf = clusterId;
    this.#save();
  }

  pinOf(member: MemberId): string | undefined {
    return this.#file.pins[String(member)];
  }

  pin(member: MemberId, incarnation: string): void {
    this.#file.pins[String(member)] = incarnation;
    this.#save();
  }

  /** The release that a program must know to go on with this folder. */
  get needs(): ReleaseNeed {
    return this.#file.needs ?? RELEASE_1;
  }

  /** To be called before anything of that release is written here. Back again where a conflict took it all from the log. */
  need(needs: ReleaseNeed): void {
    if (needs.release === this.needs.release) return;
    const { format: _format, needs: _needs, ...rest } = this.#file;
    this.#file =
      needs.release === 1 ? { format: FORMAT_1, ...rest } : { format: FORMAT, needs: { ...needs }, ...rest };
    this.#save();
  }

  markLogCreated(engine: EngineName): void {
    this.#file.logCreated = true;
    this.#file.engine = engine;
    this.#save();
  }

  /** Refuses a log of another engine: its terms would be taken for views, or the other way round. */
  checkEngine(engine: EngineName): void {
    const own = this.#file.engine ?? engine;
    if (own === engine) return;
    throw new KvraftError(
      'INVALID_CONFIG',
      `${this.#folder} holds data of the engine ${own}, and ${engine} cannot go on with it: set "engine": "${own}" again; ` +
        'to change the engine, take the data with kvraft backup, and restore it into a cluster with new folders',
    );
  }

  joinCluster(clusterId: string): void {
    this.#file.clusterId = clusterId;
    this.#save();
  }

  #save(): void {
    const path = `${this.#folder}/${FILE}`;
    const file = this.#vfs.open(`${path}.new`, true);
    try {
      const sealed: SealedFile = { ...this.#file, checksum: checksumOf(this.#file) };
      const bytes = Buffer.from(JSON.stringify(sealed, null, 2) + '\n', 'utf8');
      file.truncateSync(0);
      file.writeSync([bytes], 0);
      file.syncSync();
    } finally {
      file.close();
    }
    this.#vfs.rename(`${path}.new`, path);
    this.#vfs.syncDirectory(this.#folder);
  }
}

const inOrder = (servers: readonly number[]): number[] => servers.toSorted((a, b) => a - b);

/** `words` × 8 hexadecimal digits. */
export function randomHex(prng: Prng, words: number): string {
  let hex = '';
  for (let i = 0; i < words; i++) hex += prng.uint32().toString(16).padStart(8, '0');
  return hex;
}

const checksumOf = (file: IdentityFile): number => crc32(JSON.stringify(file));

function parse(path: string, bytes: Uint8Array): IdentityFile {
  let file: unknown;
  try {
    file = JSON.parse(Buffer.from(bytes).toString('utf8'));
  } catch (cause) {
    throw new KvraftError(
      'STORE_DAMAGED',
      `${path} cannot be read (${messageOf(cause)}): restore it from a backup`,
      {
        cause,
      },
    );
  }
  const { format } = (file ?? {}) as Partial<IdentityFile>;
  if (typeof format === 'number' && format !== FORMAT && format !== FORMAT_1) {
    throw new KvraftError(
      'STORE_DAMAGED',
      `${path} has format ${format}, this version of kvraft reads ${FORMAT_1} and ${FORMAT}: use the version that wrote it`,
    );
  }
  if (!isIdentity(file)) {
    throw new KvraftError(
      'STORE_DAMAGED',
      `${path} does not say who this server is: restore it from a backup`,
    );
  }
  const { checksum, ...identity } = file;
  if (checksum !== undefined && checksum !== checksumOf(identity)) {
    throw new KvraftError(
      'STORE_DAMAGED',
      `${path} is damaged: restore it from a backup, or rebuild this server from the others`,
    );
  }
  return identity;
}

function isNeed(value: unknown): value is ReleaseNeed {
  if (typeof value !== 'object' || value === null) return false;
  const { release, version, draft = 0 } = value as Partial<ReleaseNeed>;
  return Number.isSafeInteger(release) && Number.isSafeInteger(draft) && typeof version === 'string';
}

function isIdentity(value: unknown): value is SealedFile {
  if (typeof value !== 'object' || value === null) return false;
  const file = value as Partial<Record<keyof IdentityFile, unknown>>;
  const isId = (id: unknown): boolean => Number.isSafeInteger(id) && (id as number) >= 0;
  return (
    (file.format === FORMAT ? isNeed(file.needs) : file.format === FORMAT_1 && file.needs === undefined) &&
    isId(file.serverId) &&
    isId(file.generation) &&
    typeof file.incarnation === 'string' &&
    typeof file.clusterId === 'string' &&
    Array.isArray(file.foundingServers) &&
    file.foundingServers.every(isId) &&
    typeof file.logCreated === 'boolean' &&
    (file.engine === undefined || file.engine === 'raft' || file.engine === 'primary-backup') &&
    typeof file.pins === 'object' &&
    file.pins !== null &&
    (file.heardOf === undefined || typeof file.heardOf === 'string')
  );
}
