/** The result of translating the directives. */
import { DEFAULT_DATABASES } from '../../api/collections/commands.ts';
import type { ListpackForm } from '../../api/redis/rdb/packed.ts';
import type { ChosenSettings } from '../../api/settings.ts';
import type { RedisSettings } from '../../server/ports/redis-settings.ts';
import type { SaveAtStop, SaveRule } from '../../server/protocols/redis/snapshots.ts';
import { declaredLimits } from './declared-limits.ts';
import type { Directive } from './syntax.ts';
import type { Environment } from '../../server/config/fields.ts';
import { protectedModeOfEnvironment } from '../../server/config/protected-mode.ts';

/** Where Redis keeps its data in its directory. */
export interface FileNames {
  snapshot: string;
  isAppendOnly: boolean;
  appendFile: string;
  appendDirectory: string;
}

/** An empty string or 0 means none. */
export interface ReplicationSettings {
  /** The address in the configuration. */
  replicaof: string;
  /** The address in effect. Commands can change it, like `user`, `password` and `isReadOnly`. */
  primary: { readonly host: string; readonly port: number } | null;
  isReadOnly: boolean;
  user: string;
  password: string;
  usesTls: boolean;
  /** Replace the server's own certificate and key in its connections to others. */
  cert: string;
  key: string;
  isKeyEncrypted: boolean;
  announcedHost: string;
  announcedPort: number;
  /** Whether Sentinels list it as a replica. */
  isAnnounced: boolean;
  priority: number;
  replicasMin: number;
  /** False after `min-replicas-max-lag 0`, which turns `replicasMin` off. */
  checksLag: boolean;
}

/** Paths are as written. An empty string or 0 means none. */
export interface Settings {
  bind: readonly string[];
  port: number;
  isProtected: boolean;
  tcp: RedisSettings['tcp'];
  socket: { path: string; mode: number };
  tls: { port: number; cert: string; key: string; ca: string; wantsCertificate: boolean };
  replication: ReplicationSettings;
  password: string;
  users: Directive[];
  aclFile: string;
  grantsChannels: boolean;
  /** The new name of each command of `rename-command`, in lower case. An empty one removes the command. */
  renamed: Map<string, string>;
  connectionsMax: number;
  idleSecondsMax: number;
  /** 0 if the value is invalid. */
  databases: number;
  outputLimits: RedisSettings['outputLimits'];
  maxmemory: RedisSettings['maxmemory'];
  events: string;
  slowLog: Record<string, number>;
  /** Undefined leaves the replicated setting as it is. */
  trackedKeysMax?: number;
  limits: ChosenSettings;
  logLevel: string;
  logFile: string;
  pidFile: string;
  /** Whether the command returns once the server is running in the background. */
  isDaemon: boolean;
  /** Whether the server notifies systemd. */
  isSupervised: boolean;
  files: FileNames;
  saveRules: readonly SaveRule[];
  /** By the name of the signal. */
  savesAtStop: Record<string, SaveAtStop>;
  /** A message for each directive whose value has no effect. */
  warnings: Map<string, string>;
  writesBack: boolean;
  skipsUnsupported: boolean;
  /** The values of `--use-data`. */
  choices: string[];
  rdb: { rdbVersion?: string; rdbListpacks?: ListpackForm };
}

/** The first `save` replaces these, and later ones add to it. */
export const DEFAULT_SAVE_RULES: readonly SaveRule[] = [
  { seconds: 3_600, changes: 1 },
  { seconds: 300, changes: 100 },
  { seconds: 60, changes: 10_000 },
];

/** The defaults of Redis. Unlike Redis's images, kvraft's turns protected mode off only on request. */
export const defaultSettings = (environment: Environment): Settings => ({
  bind: ['*', '-::*'],
  port: 6_379,
  isProtected: protectedModeOfEnvironment(environment) ?? true,
  tcp: {},
  socket: { path: '', mode: 0 },
  tls: { port: 0, cert: '', key: '', ca: '', wantsCertificate: true },
  replication: {
    ...{ replicaof: '', primary: null, isReadOnly: true },
    ...{ user: '', password: '', usesTls: false, cert: '', key: '', isKeyEncrypted: false },
    ...{ announcedHost: '', announcedPort: 0, isAnnounced: true },
    ...{ priority: 100, replicasMin: 0, checksLag: true },
  },
  password: '',
  users: [],
  aclFile: '',
  grantsChannels: false,
  renamed: new Map(),
  connectionsMax: 0,
  idleSecondsMax: 0,
  databases: DEFAULT_DATABASES,
  outputLimits: {},
  maxmemory: {},
  events: '',
  slowLog: {},
  limits: declaredLimits(environment),
  logLevel: 'info',
  logFile: '',
  pidFile: '',
  isDaemon: false,
  isSupervised: false,
  files: {
    snapshot: 'dump.rdb',
    isAppendOnly: false,
    appendFile: 'appendonly.aof',
    appendDirectory: 'appendonlydir',
  },
  saveRules: DEFAULT_SAVE_RULES,
  savesAtStop: {},
  warnings: new Map(),
  writesBack: false,
  skipsUnsupported: false,
  choices: [],
  rdb: {},
});
