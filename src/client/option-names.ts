/** The valid option names for each call (see `options.ts`). */
import type { ClientTls } from '../common/tls/tls-files.ts';
import type { QuotaOptions } from './quotas.ts';
import type { RoleChangeOptions, RoleOptions, TokenOptions, UserOptions } from './access.ts';
import type { ElectionOptions, LeaseOptions, LockOptions } from './coordination.ts';
import type {
  CallOptions,
  CasOptions,
  ConnectOptions,
  DeleteOptions,
  HistoryOptions,
  IncrementOptions,
  PutOptions,
  RangeOptions,
  ReadOptions,
  WatchOptions,
  WriteOptions,
} from './options.ts';

type NameOf<T> = T extends unknown ? keyof T : never;

/** Builds the set of a type's property names. A missing or extra name is a compile error. */
export const names = <T>(all: Record<NameOf<T>, true>): ReadonlySet<string> => new Set(Object.keys(all));

const call = { signal: true, timeout: true } as const;
const roleChange = { ...call, liftRestrictions: true } as const;
const write = { ...call, fence: true } as const;

export const optionNames = {
  call: names<CallOptions>(call),
  read: names<ReadOptions>({ ...call, consistency: true, at: true }),
  history: names<HistoryOptions>({ ...call, limit: true, beforeVersion: true }),
  write: names<WriteOptions>(write),
  put: names<PutOptions>({ ...write, ttl: true, lease: true, flags: true, ifVersion: true, ifAbsent: true }),
  cas: names<CasOptions>({ ...write, ttl: true, lease: true }),
  delete: names<DeleteOptions>({ ...write, ifVersion: true }),
  increment: names<IncrementOptions>({ ...write, ttl: true }),
  range: names<RangeOptions>({
    ...call,
    prefix: true,
    start: true,
    end: true,
    limit: true,
    reverse: true,
    consistency: true,
    at: true,
  }),
  roleChange: names<RoleChangeOptions>(roleChange),
  user: names<UserOptions>({ ...roleChange, password: true, roles: true, ifAbsent: true, ifPresent: true }),
  role: names<RoleOptions>({
    ...roleChange,
    read: true,
    write: true,
    manage: true,
    backup: true,
    deny: true,
    allow: true,
    rules: true,
  }),
  quota: names<QuotaOptions>({
    ...call,
    keys: true,
    bytes: true,
    requests: true,
    evict: true,
    history: true,
  }),
  token: names<TokenOptions>({ ...call, ttl: true, label: true }),
  lease: names<LeaseOptions>({ ...call, ttl: true }),
  lock: names<LockOptions>({ ...call, ttl: true }),
  election: names<ElectionOptions>({ ttl: true }),
  observe: names<{ signal?: AbortSignal }>({ signal: true }),
  tls: names<ClientTls>({ ca: true, cert: true, key: true, checksHost: true }),
  watch: names<WatchOptions>({ prefix: true, key: true, fromVersion: true, previous: true, signal: true }),
  connect: names<ConnectOptions>({
    servers: true,
    name: true,
    signal: true,
    clusterId: true,
    connectTimeout: true,
    timeout: true,
    learnServers: true,
    tls: true,
    user: true,
    password: true,
    token: true,
    credentials: true,
    logger: true,
  }),
} as const;
