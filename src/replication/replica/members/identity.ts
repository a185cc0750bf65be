import { crc32 } from 'node:zlib';
import { assert } from '../../../base/assert.ts';
import { orNull } from '../../../base/or-null.ts';
import { KvraftError, messageOf } from '../../../common/errors.ts';
import type { RequestPosition } from '../../../common/fatal-request.ts';
import type { Prng } from '../../../base/prng.ts';
import {
  describeRelease,
  isOtherDraft,
  needFor,
  OLDEST_RELEASE,
  RELEASE,
  RELEASE_1,
  type ReleaseNeed,
} from '../../../common/releases.ts';
import { memberId, type MemberId } from '../../raft/types.ts';
import { replaceFileOn, type Vfs } from '../../../storage/wal/vfs.ts';

/** The replication engine: a Raft group of all servers, or a primary and a backup that a view service appoints. */
export type EngineName = 'raft' | 'primary-backup';

const FILE = 'identity.json';
/** The format of a data directory whose log has no release record. */
const FORMAT_1 = 1;
/** The format of a data directory that names the release which it needs. */
const FORMAT = 2;

interface IdentityFile {
  format: number;
  /** The release that a build must support to open this data directory. Present only with `FORMAT`. */
  needs?: ReleaseNeed;
  serverId: number;
  /** How many times this server has been rebuilt with an empty data directory. */
  generation: number;
  /** The id of this data directory: 16 random hexadecimal digits, chosen when it was created. */
  incarnation: string;
  /** Empty until this server has applied the cluster's bootstrap record. */
  clusterId: string;
  /** The configured server ids with which this server takes part in bootstrapping a cluster. */
  foundingServers: number[];
  /** Whether a log was ever created in this directory. If so, a missing log means data loss. */
  logCreated: boolean;
  /** The engine that writes the log. */
  engine?: EngineName;
  /** The directory id that each member was first seen with, for members that the log may not have bound yet. */
  pins: Record<string, string>;
  /** The id of a cluster that this server saw while it belonged to none. It then never bootstraps another cluster. */
  heardOf?: string;
  recovery?: Recovery;
}

/** The latest recovery of a data directory, which made it the start of a new cluster. */
export interface Recovery {
  readonly formerClusterId: string;
  /** The log position at which the new cluster starts. */
  readonly index: number;
  readonly term: number;
  readonly isFinished: boolean;
  /** The requests of the old log that are not applied. Absent if there are none. */
  readonly skips?: readonly RequestPosition[];
}

/** The identity as stored on disk. */
interface SealedFile extends IdentityFile {
  /** The CRC-32 of the other fields, as JSON without spaces. Absent in files from early versions. */
  checksum?: number;
}

export interface IdentitySetup {
  readonly serverId: number;
  /** The server ids in the configuration. */
  readonly foundingServers: readonly number[];
  readonly prng: Prng;
  /** The newest release that this build supports. Defaults to `RELEASE`; simulations set it to mix versions. */
  readonly release?: number;
}

/**
 * The identity of a data directory: its server, generation and cluster. Stored in a small file that is
 * replaced atomically.
 */
export class Identity {
  readonly #vfs: Vfs;
  readonly #directory: string;
  #file: IdentityFile;
  /** The newest release that this build supports. */
  readonly release: number;

  private constructor(vfs: Vfs, directory: string, file: IdentityFile, release = RELEASE) {
    this.#vfs = vfs;
    this.#directory = directory;
    this.#file = file;
    this.release = release;
  }

  /**
   * Reads the identity of a data directory, or creates one if the directory is new. Rejects the directory of
   * another server.
   */
  static open(vfs: Vfs, directory: string, setup: IdentitySetup): Identity {
    vfs.makeDirectory(directory);
    const path = `${directory}/${FILE}`;
    if (!vfs.exists(path)) {
      const log = `${directory}/log`;
      // The identity is the first file created in a data directory, so a log without one means damage.
      if (vfs.exists(log) && vfs.list(log).length > 0) {
        throw new KvraftError(
          'STORE_DAMAGED',
          `${path} is missing, but ${log} exists: restore it from a backup`,
        );
      }
      return Identity.create(vfs, directory, setup, { generation: 0, clusterId: '' });
    }
    const file = parse(path, vfs.readFile(path));
    if (file.serverId !== setup.serverId) {
      throw new KvraftError(
        'INVALID_CONFIG',
        `${directory} is the data directory of server ${file.serverId}, not of server ${setup.serverId}: ` +
          'give each server its own directory',
      );
    }
    const identity = new Identity(vfs, directory, file, setup.release);
    requireSupported(directory, identity.needs, identity.release);
    return identity;
  }

  /**
   * For tools that inspect a data directory: throws `UNSUPPORTED_VERSION` if this build could misread its data. A missing or damaged
   * identity file does not prevent the inspection.
   */
  static checkRelease(vfs: Vfs, directory: string): void {
    requireSupported(directory, Identity.peek(vfs, directory)?.needs ?? RELEASE_1, RELEASE);
  }

  /** Reads the identity without checking or creating anything. Returns null if it is missing or damaged. */
  static peek(vfs: Vfs, directory: string): Identity | null {
    const path = `${directory}/${FILE}`;
    return orNull(() => new Identity(vfs, directory, parse(path, vfs.readFile(path))));
  }

  static exists(vfs: Vfs, directory: string): boolean {
    return vfs.exists(`${directory}/${FILE}`);
  }

  /** Creates the identity of an empty data directory, for a new or a rebuilt server. */
  static create(
    vfs: Vfs,
    directory: string,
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
    const identity = new Identity(vfs, directory, file, release);
    identity.#save(file);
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

  /** Updates the bootstrap servers from the configuration, unless this server has already joined or seen a cluster. */
  reconfigure(servers: readonly number[]): void {
    const foundingServers = inOrder(servers);
    const isNews = foundingServers.join() !== this.foundingServers.join();
    if (!isNews || this.clusterId !== '' || this.heardOf !== '') return;
    this.#save({ ...this.#file, foundingServers });
  }

  get logCreated(): boolean {
    return this.#file.logCreated;
  }

  /** The id of a cluster that this server saw before it belonged to one, or empty. */
  get heardOf(): string {
    return this.#file.heardOf ?? '';
  }

  hearOf(clusterId: string): void {
    this.#save({ ...this.#file, heardOf: clusterId });
  }

  pinOf(member: MemberId): string | undefined {
    return this.#file.pins[String(member)];
  }

  pin(member: MemberId, incarnation: string): void {
    assert(this.pinOf(member) === undefined, 'a member is pinned to its first data directory');
    this.#save({ ...this.#file, pins: { ...this.#file.pins, [member]: incarnation } });
  }

  /** The release that a build must support to open this data directory. */
  get needs(): ReleaseNeed {
    return this.#file.needs ?? RELEASE_1;
  }

  /** False until the log has a release record. A leader appends no command of its own before that, because it would fall under release 1. */
  get hasRelease(): boolean {
    return this.#file.needs !== undefined;
  }

  /**
   * Sets the required release. Call this before writing any data of that release. It is lowered again if a
   * conflict truncates all such entries.
   */
  need(needs: ReleaseNeed): void {
    if (needs.release !== this.needs.release && !this.isRecovering) this.#save(withNeeds(this.#file, needs));
  }

  get recovery(): Recovery | null {
    return this.#file.recovery ?? null;
  }

  get isRecovering(): boolean {
    return this.recovery?.isFinished === false;
  }

  /** Moves the directory to a new cluster. Until `finishRecovery`, builds that could not finish the recovery refuse it. */
  beginRecovery(clusterId: string, plan: Omit<Recovery, 'isFinished'>): void {
    const recovery = { ...plan, isFinished: false };
    const needs = needFor(Math.max(this.needs.release, OLDEST_RELEASE));
    this.#save(withNeeds({ ...this.#file, clusterId, pins: {}, recovery }, needs));
  }

  finishRecovery(needs: ReleaseNeed): void {
    assert(this.recovery !== null, 'the recovery has begun');
    this.#save(withNeeds({ ...this.#file, recovery: { ...this.recovery, isFinished: true } }, needs));
  }

  markLogCreated(engine: EngineName): void {
    this.#save({ ...this.#file, logCreated: true, engine });
  }

  /** Rejects a log written by the other engine, whose terms would be misread as views or vice versa. */
  checkEngine(engine: EngineName): void {
    const own = this.#file.engine ?? engine;
    if (own === engine) return;
    throw new KvraftError(
      'INVALID_CONFIG',
      `${this.#directory} holds data of the ${own} engine, which the ${engine} engine cannot open: set "engine": "${own}" again; ` +
        'to change the engine, run kvraft backup and restore the backup into a cluster with new data directories',
    );
  }

  /** Checks that the file still holds this identity. Throws `STORE_DAMAGED`. */
  verify(): void {
    const path = `${this.#directory}/${FILE}`;
    if (parse(path, this.#vfs.readFile(path)).incarnation !== this.incarnation)
      throw new KvraftError('STORE_DAMAGED', `${path} was replaced by the file of another data directory`);
  }

  joinCluster(clusterId: string): void {
    assert(this.clusterId === '', 'only a recovery moves a directory to another cluster');
    this.#save({ ...this.#file, clusterId });
  }

  /** Adopts `next` only once it is durable, because some callers survive a failure and try again. */
  #save(next: IdentityFile): void {
    const sealed: SealedFile = { ...next, checksum: checksumOf(next) };
    replaceFileOn(this.#vfs, `${this.#directory}/${FILE}`, `${JSON.stringify(sealed, null, 2)}\n`);
    this.#vfs.syncDirectory(this.#directory);
    this.#file = next;
  }
}

const withNeeds = (
  { format: _format, needs: _needs, ...rest }: IdentityFile,
  needs: ReleaseNeed,
): IdentityFile =>
  needs.release > RELEASE_1.release
    ? { format: FORMAT, needs: { ...needs }, ...rest }
    : { format: FORMAT_1, ...rest };

const inOrder = (servers: readonly number[]): number[] => servers.toSorted((a, b) => a - b);

/** Returns `words` × 8 random hexadecimal digits. */
export function randomHex(prng: Prng, words: number): string {
  let hex = '';
  for (let i = 0; i < words; i++) hex += prng.uint32().toString(16).padStart(8, '0');
  return hex;
}

/** Throws unless a build whose newest release is `release` supports the data of the directory. */
function requireSupported(directory: string, needs: ReleaseNeed, release: number): void {
  if (needs.release > release) {
    throw new KvraftError(
      'UNSUPPORTED_VERSION',
      `${directory} belongs to a cluster of release ${needs.release}, but this kvraft supports only release ${release}: ` +
        `run version ${needs.version} or newer; nothing was changed`,
    );
  }
  if (isOtherDraft(needs)) {
    throw new KvraftError(
      'UNSUPPORTED_VERSION',
      `${directory} holds data of ${describeRelease(needs)}, but this build implements ` +
        `${describeRelease(needFor(needs.release))}; nothing was changed: run the build that wrote the directory, ` +
        'or use that build to export the keys and load them into a new cluster',
    );
  }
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
      `${path} has format ${format}, but this version of kvraft reads formats ${FORMAT_1} and ${FORMAT}: use the version that wrote it`,
    );
  }
  if (!isIdentity(file)) {
    throw new KvraftError('STORE_DAMAGED', `${path} is not a valid identity file: restore it from a backup`);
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
