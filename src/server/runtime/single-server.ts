/**
 * A server that has no configuration from its user. It writes one and a secret to `single-server/`, beside its data, and is from then on a
 * cluster of one like any other.
 */
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { silentLogger } from '../../base/logger.ts';
import { orNull } from '../../base/or-null.ts';
import { PRIVATE_DIRECTORY, PRIVATE_FILE } from '../../base/private-files.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { messageOf, misconfigured } from '../../common/errors.ts';
import { Identity } from '../../replication/replica/members/identity.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import { parseConfig, serverDirectory, type ClusterConfig, type ConfigContext } from '../config/config.ts';
import { Variables, type Environment } from '../config/fields.ts';
import { configFileText, newSecret, saveConfig, SECRET_FILE } from '../config/generated-config.ts';
import type { ConfigInput } from '../config/input.ts';
import {
  ALONE,
  DEFAULT_PORTS,
  FIRST_PORTS,
  LOCAL_PORTS,
  LOCAL_SENTINEL_PORT,
  plainServers,
  singleFileOf,
} from '../config/plain-config.ts';
import { checkConfigWarnings } from '../config/warnings.ts';
import type { ServerStatus } from '../status/status.ts';
import { freePorts, onFreePorts, type PortChoice, type Ports } from './free-ports.ts';

/** The first settings of a single server. */
export interface SingleSettings extends ConfigContext {
  /** The parent of the server's data directory. */
  readonly volume: string;
  /** Default: `ALONE`. */
  readonly id?: number;
  readonly hostname?: string;
  /** By their names in a server's entry. Without `ifTaken`, the start fails if one is taken. */
  readonly ports: Ports;
  readonly ifTaken?: 'next' | 'any';
  readonly settings?: Omit<ConfigInput, 'servers' | 'path'>;
  /** Refuse data whose cluster has other voters, because the server would wait for them for ever. */
  readonly staysAlone?: boolean;
}

interface Started {
  status(): ServerStatus | Promise<ServerStatus>;
}

export class SingleServer {
  readonly id: number;
  readonly #given: SingleSettings;
  readonly #file: string;
  readonly #secretFile: string;
  #ports: Ports;

  constructor(given: SingleSettings) {
    this.id = given.id ?? ALONE;
    this.#given = given;
    this.#file = singleFileOf(given.volume);
    this.#secretFile = join(dirname(this.#file), SECRET_FILE);
    this.#ports = given.ports;
  }

  /** The configuration of the last start. Throws `INVALID_CONFIG` if a variable is invalid. */
  get config(): ClusterConfig {
    return this.#configWith(this.#ports);
  }

  /** Writes the files of a new server, for a caller that keeps others beside them before the start. */
  async create(): Promise<void> {
    const choice = this.#choice;
    if (choice !== null) this.#ports = await freePorts(choice, this.#bind);
    this.#create();
  }

  /** Calls `start` with the configuration, and again if another process has taken a port. `stop` undoes it. */
  async start<Server extends Started>(
    start: (config: ClusterConfig) => Promise<Server>,
    stop: (server: Server) => Promise<void>,
  ): Promise<Server> {
    const directory = dirname(this.#file);
    const hasData = (): boolean => Identity.exists(nodeVfs, serverDirectory(this.config, this.id));
    const [hadFiles, hadData] = [existsSync(directory), hasData()];
    try {
      return await this.#start(start, stop);
    } catch (error) {
      // New data keeps the files, by which its volume is recognized.
      if (!hadFiles && (hadData || !hasData())) orNull(() => rmSync(directory, { recursive: true }));
      throw error;
    }
  }

  async #start<Server extends Started>(
    start: (config: ClusterConfig) => Promise<Server>,
    stop: (server: Server) => Promise<void>,
  ): Promise<Server> {
    const startOn = (ports: Ports): Promise<Server> => {
      this.#ports = ports;
      this.#create();
      return start(this.config);
    };
    const choice = this.#choice;
    const server = await (choice === null ? startOn(this.#ports) : onFreePorts(choice, this.#bind, startOn));
    const voters = this.#given.staysAlone === true ? (await server.status()).voters : [];
    if (voters.some((id) => id !== this.id)) {
      await stop(server);
      throw misconfigured(
        `${serverDirectory(this.config, this.id)} belongs to a cluster with the servers ${voters.toSorted((a, b) => a - b).join(', ')}: ` +
          'start them with their configuration, or use another data directory',
      );
    }
    // Only now is it certain that the file does not describe another running server. A full disk must not stop this one.
    orNull(() => saveConfig(this.#file, this.#textWith(this.#ports), PRIVATE_FILE));
    return server;
  }

  get #choice(): PortChoice | null {
    const { ifTaken } = this.#given;
    return ifTaken === undefined ? null : { preferred: this.#ports, ifTaken };
  }

  get #bind(): string | null {
    return this.#configWith(FIRST_PORTS).servers[0]?.bind ?? null;
  }

  #textWith(ports: Ports, overrides: object = {}): string {
    const { hostname: Hostname, settings, environment = {} } = this.#given;
    const hasOwnSecret = new Variables(environment).find('', 'clusterSecret') !== undefined;
    return configFileText([{ Id: this.id, ...(Hostname !== undefined && { Hostname }), ...ports }], {
      path: '..',
      ...settings,
      ...(hasOwnSecret ? { clusterSecretFile: undefined } : overrides),
    });
  }

  /** Without a secret, the peer port would give access to all data, even with a password. So one that cannot be saved stays in memory. */
  #configWith(ports: Ports): ClusterConfig {
    const config = parseConfig(this.#textWith(ports), this.#file, this.#given);
    if (config.secret?.file !== this.#secretFile || existsSync(this.#secretFile)) return config;
    const unsaved = { clusterSecretFile: undefined, clusterSecret: newSecret() };
    return parseConfig(this.#textWith(ports, unsaved), this.#file, this.#given);
  }

  /** Writes the files that are missing. They precede the data, which is how a volume is recognized. */
  #create(): void {
    const { config } = this;
    try {
      mkdirSync(dirname(this.#file), { recursive: true, mode: PRIVATE_DIRECTORY });
      if (!existsSync(this.#secretFile)) replaceFile(this.#secretFile, newSecret(), PRIVATE_FILE);
      if (!existsSync(this.#file)) replaceFile(this.#file, this.#textWith(this.#ports), PRIVATE_FILE);
    } catch (cause) {
      // A server with a full disk must start, so that clients can delete keys.
      if (existsSync(serverDirectory(config, this.id))) return;
      const user = process.getuid === undefined ? 'this user' : `user ${process.getuid()}`;
      throw misconfigured(`${user} must be able to write to ${config.path}: ${messageOf(cause)}`, cause);
    }
  }
}

export interface LocalOptions {
  /** The directory that contains the server's data directory. Default: `./data`. */
  readonly dataDir?: string | undefined;
  readonly environment?: Environment;
  /** Use the default ports of etcd and Redis. A real etcd or Redis that starts later then cannot have them. */
  readonly usesDefaultPorts?: boolean;
  /** Also open a Sentinel port. */
  readonly sentinel?: boolean;
}

/** The settings of `kvraft dev` and `createServer`: a server for local clients, on the usual ports or the next free ones. */
export function localSettings(options: LocalOptions): SingleSettings {
  const { dataDir, environment = {}, usesDefaultPorts, sentinel } = options;
  const text = JSON.stringify({ path: dataDir, servers: plainServers(['localhost']) });
  const usual = parseConfig(text, 'the single-server configuration', { environment });
  // A doubtful path must not be created.
  checkConfigWarnings(usual, serverDirectory(usual, ALONE), silentLogger);
  const ports = {
    ...FIRST_PORTS,
    ...(usesDefaultPorts ? { EtcdPort: DEFAULT_PORTS.etcd, RedisPort: DEFAULT_PORTS.redis } : LOCAL_PORTS),
    ...(sentinel && { SentinelPort: usesDefaultPorts ? DEFAULT_PORTS.sentinel : LOCAL_SENTINEL_PORT }),
  };
  return {
    volume: usual.path,
    hostname: 'localhost',
    ports,
    ifTaken: 'next',
    environment,
    staysAlone: true,
  };
}
