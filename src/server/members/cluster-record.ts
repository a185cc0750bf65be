/**
 * What a Raft server remembers of its cluster without opening its data: that the cluster exists, and its members. The file is JSON, and is
 * in the server's data directory. A cluster that is founded only once keeps it elsewhere, so that it outlives the data disk, and adds the
 * hashes of its administrators' tokens (docs/adr/0071-founding-happens-once.md).
 */
import { statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { crc32 } from 'node:zlib';
import { orNull } from '../../base/or-null.ts';
import { hasCode, KvraftError, messageOf } from '../../common/errors.ts';
import { GENERATED_CA_NAME, timeOf } from '../../common/tls/certificates.ts';
import type { TlsMode } from '../../common/tls/tls-mode.ts';
import type { Tls } from '../../common/tls/tls.ts';
import { isEndpoints, isSameEndpoints, type ServerEndpoints } from '../../replication/net/server-address.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { readTextOn, type Vfs } from '../../storage/wal/vfs.ts';
import type { AccessView } from '../../state/access/access.ts';
import { serverDirectory, type ClusterConfig, type ServerConfig } from '../config/config.ts';
import { endpointsOf, hasOnlyRedisPort, serverAt } from '../config/configured-address.ts';
import type { KnownAddress } from '../status/member-status.ts';

export const RECORD_FILE = 'cluster-record.json';

export interface Administrator {
  readonly name: string;
  readonly tokens: readonly { readonly id: string; readonly hash: string }[];
}

export interface RecordedAdministrators {
  readonly administrators: readonly Administrator[];
  /** The wall-clock time at which a server learned of this list. Absent in a bundle. */
  readonly changedAtMs?: number;
}

export interface SavedRecord extends RecordedAdministrators {
  /** Replaces `tls.mode` until all servers of an adopted cluster use TLS. */
  readonly tlsMode?: TlsMode;
  /** The checksum of the configured servers at the time. A later edit of the configuration takes precedence over `members`. */
  readonly configured?: number;
  readonly members?: readonly (ServerEndpoints & { readonly id: number })[];
}

/** Whether a cluster is founded only once. */
export const isSecure = ({ initialUsersFile, engine }: ClusterConfig): boolean =>
  initialUsersFile !== null && engine === 'raft';

/** A cluster whose generated CA is older than this has probably been founded, even if this machine has no record of it. */
const FIRST_START_MS_MAX = 7 * 86_400_000;

/** Whether a server's files can found a cluster that is open to applications at once. */
export const isFirstStart = (record: ClusterRecord, tls: Tls | null, nowMs: number): boolean =>
  !record.exists &&
  (tls?.keys.authorities ?? []).every(
    ({ subject, validFrom }) =>
      !subject.startsWith(`CN=${GENERATED_CA_NAME} `) || nowMs - timeOf(validFrom) < FIRST_START_MS_MAX,
  );

export const recordText = (record: SavedRecord): string => `${JSON.stringify(record, null, 2)}\n`;

export class ClusterRecord {
  /** The configuration, whose `servers` are always the members that were last recorded. */
  readonly config: ClusterConfig;
  /** The configuration with which the server would start if it lost its data directory. */
  readonly afterDataLoss: ClusterConfig;
  readonly isFoundedOnce: boolean;
  /** See `SavedRecord`. `update` writes a change. */
  tlsMode: TlsMode | undefined;
  readonly #configured: readonly ServerConfig[];
  readonly #serverId: number | null;
  /** The first one that the server can write to is used. */
  readonly #files: readonly string[];
  readonly #vfs: Vfs;
  #saved: SavedRecord | null = null;
  #isWritten = true;

  /** `serverId` keeps its configured address. Throws `INVALID_CONFIG` if a file that the data cannot replace is damaged. */
  constructor(config: ClusterConfig, serverId: number | null, vfs = nodeVfs) {
    this.#vfs = vfs;
    this.#configured = config.servers;
    this.#serverId = serverId;
    this.isFoundedOnce = isSecure(config);
    const outside = [dirname(config.initialUsersFile ?? config.file), config.path];
    this.#files = this.isFoundedOnce
      ? outside.map((directory) => join(directory, RECORD_FILE))
      : filesInData(config, serverId);
    // Where both exist, the one that the server cannot write to is the older.
    for (const file of this.#files.toReversed())
      this.#saved ??= this.isFoundedOnce ? readRecord(vfs, file) : orNull(() => readRecord(vfs, file));
    const servers = (): readonly ServerConfig[] => this.#servers;
    const { tlsMode } = this.#saved ?? {};
    this.tlsMode = tlsMode;
    this.config = {
      ...config,
      tls: config.tls && { ...config.tls, mode: tlsMode ?? config.tls.mode },
      get servers() {
        return servers();
      },
    };
    this.afterDataLoss = this.isFoundedOnce ? this.config : config;
  }

  /** True if this server has been a member of a cluster, or has seen its cluster running. */
  get exists(): boolean {
    return this.#saved !== null;
  }

  /** Null if no list is recorded. */
  get administrators(): RecordedAdministrators | null {
    const { administrators = [], changedAtMs } = this.#saved ?? {};
    if (changedAtMs !== undefined) return { administrators, changedAtMs };
    return administrators.length === 0 ? null : { administrators };
  }

  /** Records the current members, and the administrators if they are known. Throws if no file can be written. */
  update(addresses: readonly KnownAddress[], current?: Required<RecordedAdministrators>): void {
    const members = addresses.flatMap(({ id, at, to }) => {
      const endpoints = at ?? to;
      return endpoints === undefined ? [] : { id, ...endpoints };
    });
    const known = this.administrators ?? { administrators: [] };
    const isSame =
      known.changedAtMs !== undefined && isDeepStrictEqual(known.administrators, current?.administrators);
    const { tlsMode = 'require' } = this;
    const saved = {
      configured: checksumOf(this.#configured),
      members,
      ...(tlsMode !== 'require' && { tlsMode }),
      ...((!isSame && current) || known),
    };
    if (this.#isWritten && recordText(saved) === (this.#saved && recordText(this.#saved))) return;
    this.#saved = saved;
    this.#isWritten = false;
    this.#write(recordText(saved));
    this.#isWritten = true;
  }

  #write(text: string): void {
    const [preferred = '', fallback = preferred] = this.#files;
    try {
      this.#vfs.replace(preferred, text);
    } catch (error) {
      if (!(['EROFS', 'EACCES', 'EPERM'] as const).some((code) => hasCode(error, code))) throw error;
      return this.#vfs.replace(fallback, text);
    }
    if (fallback !== preferred) this.#vfs.removeAll(fallback);
  }

  get #servers(): readonly ServerConfig[] {
    const { configured, members = [] } = this.#saved ?? {};
    if (configured !== checksumOf(this.#configured) || members.length === 0) return this.#configured;
    const own = this.#configured.filter(({ id }) => id === this.#serverId);
    const others = members
      .filter(({ id }) => own.every((server) => server.id !== id))
      .map(
        ({ id, ...endpoints }) =>
          this.#configured.find((server) => server.id === id && isReachedAsConfigured(server, endpoints)) ?? {
            ...serverAt(id, endpoints),
            bind: null,
          },
      );
    const recorded = [...own, ...others].toSorted((a, b) => a.id - b.id);
    // A removed server can return, and lead, while this one is down. But it must not keep a lost cluster from being founded again.
    const former = this.isFoundedOnce ? [] : this.#configured;
    return [...recorded, ...former.filter(({ id }) => recorded.every((server) => server.id !== id))];
  }
}

/** A `redis-server` announces only its Redis port, but commands on its machine also need the others. */
const isReachedAsConfigured = (server: ServerConfig, recorded: ServerEndpoints): boolean =>
  isSameEndpoints(endpointsOf(server), recorded) || hasOnlyRedisPort(serverAt(server.id, recorded));

/** The configuration with the members that its server last knew, for a command that reads it. */
export const withCurrentMembers = (config: ClusterConfig, serverId: number | null = null): ClusterConfig =>
  config.engine === 'raft' ? new ClusterRecord(config, serverId).config : config;

/** The record in the data directory of this server, or else the newest one of the configured servers that run on this machine. */
function filesInData(config: ClusterConfig, serverId: number | null): string[] {
  const fileOf = (id: number): string => join(serverDirectory(config, id), RECORD_FILE);
  if (serverId !== null) return [fileOf(serverId)];
  const writtenAtMs = (file: string): number => orNull(() => statSync(file).mtimeMs) ?? 0;
  const files = config.servers.map(({ id }) => fileOf(id));
  return files.toSorted((a, b) => writtenAtMs(b) - writtenAtMs(a)).slice(0, 1);
}

/** The users who can manage everything, with their tokens that do not expire. */
export const administratorsIn = (access: AccessView): Administrator[] =>
  [...access.users].flatMap(([name, user]) => {
    const tokens = Object.entries(user.tokens).flatMap(([id, { hash, endsAtMs, isLogin }]) =>
      endsAtMs === 0 && isLogin !== true ? { id, hash } : [],
    );
    return tokens.length > 0 && access.permissionsOf(name).mayAll('manage') ? { name, tokens } : [];
  });

const checksumOf = (servers: readonly ServerConfig[]): number =>
  crc32(JSON.stringify(servers.map((server) => [server.id, endpointsOf(server)])));

function readRecord(vfs: Vfs, file: string): SavedRecord | null {
  try {
    const record = JSON.parse(readTextOn(vfs, file)) as SavedRecord;
    const { members = [], administrators } = record;
    if (members.every(isEndpoints) && administrators.every(({ tokens }) => Array.isArray(tokens)))
      return record;
    throw new Error('it has an invalid entry');
  } catch (cause) {
    // A command can run as a user who has no access to the server's files.
    if ((['ENOENT', 'ENOTDIR', 'EACCES'] as const).some((code) => hasCode(cause, code))) return null;
    const message = `${file} is damaged (${messageOf(cause)}): replace it with the same file of another server`;
    throw new KvraftError('INVALID_CONFIG', message, { cause });
  }
}
