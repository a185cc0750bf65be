/** What the memory of a server holds, and how much of it no account explains (docs/adr/0070-memory-accounts.md). */
import { anonymousMemoryBytes } from '../../../common/process-limits.ts';
import type { ServerParts } from '../parts.ts';
import type { Fields, Metrics } from '../subsystem.ts';

/** The approximate memory of a session without its replies, and of a lease. */
const SESSION_BYTES = 512;
const LEASE_BYTES = 256;

/**
 * Every structure that grows with the data, the history, the log or the clients. Programs depend on these names, which are also the
 * labels of `kvraft_memory_account_bytes`.
 */
const ACCOUNTS = {
  connections: ({ admission, config }) => admission.connections * config.memory.connectionBytes,
  // Requests, unsent replies, subscriptions, tracked keys and cursors.
  clients: ({ service }) => service.memory.bytes,
  // Encoded writes that wait for the log.
  proposals: ({ replica }) => replica.requests.measures.proposals.bytes,
  log: ({ replica }) => replica.node.logBytes,
  unflushed: ({ store }) => store.dirtyBytes,
  readCache: ({ store, machine }) => store.cachedBytes + machine.cachedValueBytes,
  // Recent changes for watches.
  changes: ({ machine }) => machine.changeLogBytes,
  history: ({ machine }) => machine.historyMemoryBytes,
  // The old records that open scans still need.
  scans: ({ machine }) => machine.pinned.bytes,
  sessions: ({ machine }) => machine.sessionCount * SESSION_BYTES + machine.recordedReplyBytes,
  leases: ({ machine }) => machine.leaseCount * LEASE_BYTES,
  // The recent uses of keys under an evicting quota.
  keyUses: ({ machine }) => machine.keyUses.bytes,
} satisfies Record<string, (parts: ServerParts) => number>;

export interface MemoryFields {
  /** Only administrators get it. */
  readonly memory?: MemoryUse;
}

interface MemoryUse {
  readonly limitBytes: number;
  /** The memory of the process without mapped files. 0 if the system does not report it. */
  readonly anonymousBytes: number;
  readonly accounts: Readonly<Record<string, number>>;
  /** The anonymous memory beyond the accounts: Node.js, its threads, and garbage. */
  readonly unaccountedBytes: number;
}

export const accountedBytes = (parts: ServerParts): number =>
  Object.values(ACCOUNTS).reduce((sum, read) => sum + read(parts), 0);

function memoryUse(parts: ServerParts): MemoryUse {
  const anonymousBytes = anonymousMemoryBytes();
  const accounts = Object.entries(ACCOUNTS).map(([name, read]) => [name, read(parts)] as const);
  return {
    limitBytes: parts.config.memory.bytesMax,
    anonymousBytes,
    accounts: Object.fromEntries(accounts),
    unaccountedBytes: Math.max(
      0,
      accounts.reduce((left, [, bytes]) => left - bytes, anonymousBytes),
    ),
  };
}

export const fields: Fields<MemoryFields> = { memory: { read: memoryUse } };

export const metrics: Metrics = (to, parts) => {
  const { limitBytes, anonymousBytes, accounts, unaccountedBytes } = memoryUse(parts);
  to.gauge('kvraft_memory_limit_bytes', 'Memory that the server can use.', limitBytes);
  to.gauge('kvraft_memory_anonymous_bytes', 'Memory of the process, without mapped files.', anonymousBytes);
  to.gauges('kvraft_memory_account_bytes', 'Memory of each account.', 'account', Object.entries(accounts));
  to.gauge('kvraft_memory_unaccounted_bytes', 'Anonymous memory beyond the accounts.', unaccountedBytes);
};
