import { assert } from '../base/assert.ts';

const KIB = 1024;
const MIB = 1024 * KIB;

/**
 * The default limits for everything that can grow. Configurable limits have the same name in the
 * configuration. A name includes its unit. A server with little memory lowers some (`server/host/memory-budget.ts`).
 */
export const limits = {
  /** The default maximum key size, and the highest configurable one. */
  keyBytesMax: 250,
  keyBytesConfigurableMax: 1_900,
  /** The longest key in the store, and the limit of the Redis and etcd ports: 8 KiB after the prefix of any Redis database. */
  keyBytesCeiling: 8 * KIB + 'redis/15/'.length,
  /** A prefix or range bound in a role or a quota. */
  prefixBytesMax: 1_024,
  /** The default maximum value size, and the highest configurable one, which is the default for Redis commands. */
  valueBytesMax: 1 * MIB,
  valueBytesCeiling: 16 * MIB,
  /** The least memory with which a server sustains any load, and the memory from which its buffers have their full sizes. */
  memoryBytesMin: 256 * MIB,
  memoryBytesAmple: 3_072 * MIB,
  /** Servers per cluster. */
  serversMax: 9,
  /** Client connections per server, across all listeners. */
  connectionsMax: 20_000,
  /** The size of one connection's unanswered requests. Beyond it, the server stops reading from the socket. */
  connectionInFlightBytesMax: 4 * MIB,
  /** The same for a client that sends a whole pipeline before it reads any reply. Beyond it, the connection is closed. */
  pipelineBytesMax: 64 * MIB,
  /** A server's memory for connections, responses, watches and the caches of its clients (`memory-account.ts`). */
  clientBytesMax: 768 * MIB,
  /** The size of a leader's uncommitted entries. Beyond it, proposals are rejected. */
  uncommittedBytesMax: 64 * MIB,
  /** The maximum data size of one log entry. */
  entryBytesMax: 32 * MIB,
  /** Entries and bytes per AppendEntries message. */
  appendEntriesMax: 4_096,
  appendBytesMax: 1 * MIB,
  /** Unacknowledged AppendEntries messages and bytes per follower. */
  inflightMessagesMax: 256,
  inflightBytesMax: 16 * MIB,
  /**
   * The log retained for lagging followers. Beyond it, the log is compacted and they get a snapshot. Under
   * load, this also determines how often the state is checkpointed, which is then the largest CPU cost.
   */
  logBytesMax: 192 * MIB,
  /** The changes that a server buffers while they arrive faster than its disk can store them. */
  unflushedBytesMax: 256 * MIB,
  /**
   * The changes that one checkpoint writes, and the size of the read cache. Large, infrequent checkpoints write a hot key
   * once for many changes, and a page once for many keys. Replay after a restart is also bounded by the log length
   * (`replication/replica/space/log-compaction.ts`), which is the tighter limit under full load.
   */
  checkpointBytes: 52 * MIB,
  /** The threads that read from the disk ahead of the serving thread. Each has one read in flight, and takes about 10 MiB. */
  prefetchThreadsMax: 4,
  /** The largest size of a segment file of the write-ahead log. */
  segmentBytes: 64 * MIB,
  /** Sessions per cluster, the replies that each session may retain, and the values in one reply. */
  sessionsMax: 10_000,
  sessionRepliesMax: 4_096,
  sessionReplyBytesMax: 8 * MIB,
  /** The space for the small, medium and large replies of all sessions, and the size of the largest small and medium reply. */
  replyPoolBytes: [4 * MIB, 4 * MIB, 8 * MIB],
  pooledReplyBytesMax: [512, 256 * KIB],
  /** How long a client has to acknowledge its replies before those of other clients can evict them. */
  replySparedMs: 5_000,
  /** The largest value in an RPC reply, and therefore in a recorded one. Changing it needs a new release. */
  rpcValueBytesMax: 18 * MIB,
  /** Watches plus clients waiting for a lock or an election, per server across all protocols. */
  watchesMax: 32_768,
  /** Leases per cluster. They are held in memory. */
  leasesMax: 100_000,
  /** Users, roles, quotas and alarms. The state machine enforces these, so changing one needs a new release. */
  usersMax: 10_000,
  rolesMax: 1_000,
  quotasMax: 1_000,
  alarmsMax: 64,
  userRolesMax: 100,
  userTokensMax: 100,
  userPasswordsMax: 16,
  /** The limit on a role's prefixes, separately for read, write and manage. */
  rolePrefixesMax: 100,
  roleRangesMax: 1_000,
  /** The limit on a role's Redis commands, separately for the denied, allowed and renamed ones. */
  roleCommandsMax: 500,
  roleRulesMax: 1_000,
  /** The text of a Lua script or function library. */
  redisScriptTextBytesMax: 2 * 1_024 * KIB,
  /** All function libraries, with the names and descriptions of their functions. Every server keeps them in memory. */
  redisLibrariesBytesMax: 8 * 1_024 * KIB,
  redisLibraryNameBytesMax: 255,
  nameCharsMax: 128,
  /** Stored with leases, so lowering it would invalidate old log entries. */
  clientNameCharsMax: 128,
  /** The size limit of one encoded change to a user, role or quota. */
  accessChangeBytesMax: 512 * KIB,
  /** RPC limits: the operations in a batch, those among them that return a value, and the keys in a read. */
  rpcBatchOpsMax: 4_096,
  rpcBatchValueOpsMax: 16,
  rpcReadKeysMax: 4_096,
  /** The limit on watches and lock waiters per RPC connection. */
  rpcWatchesMax: 1_024,
  /**
   * HTTP limits: the operations in a batch, the prefixes of a change stream, and the size of a JSON body other than a
   * batch.
   */
  httpBatchOpsMax: 1_000,
  httpWatchPrefixesMax: 100,
  httpJsonBytesMax: 64 * KIB,
  /**
   * etcd's default limits: the size of an encoded request, and the number of conditions or operations in a transaction,
   * including its nested ones.
   */
  etcdRequestBytesMax: 1.5 * MIB,
  transactionOpsMax: 128,
  /** The size of a Redis channel name, which can contain a key, and of a pattern. The state machine enforces these too. */
  redisChannelBytesMax: 9 * KIB,
  redisPatternBytesMax: 1_024,
  /** The size of one Redis request in the log. It leaves space in an entry for the requests that share its batch. */
  redisLoggedBytesMax: 30 * MIB,
  /** The replies and messages that a Redis client can leave unread. Many clients send a whole pipeline before they read. */
  redisUnsentBytesMax: 32 * MIB,
  /** The entries of ACL LOG on one server. */
  redisAclLogEntriesMax: 128,
  /** The prefixes that one Redis client can track. */
  redisTrackedPrefixesMax: 1_024,
  /** The history from which watches can resume. A few large values may take several times this size. */
  changeLogBytesMax: 16 * MIB,
  /** The size and age of the retained key history. Older versions are compacted. */
  historyBytesMax: 1_024 * MIB,
  historyMsMax: 60 * 60 * 1_000,
  /**
   * Pinned snapshots for long reads: their number, their lifetime, and the size of the changes made while
   * they are held.
   */
  pinsMax: 64,
  pinMsMax: 60_000,
  pinnedBytesMax: 64 * MIB,
  /** The highest version that a restore may continue from. Versions are exact up to 2^53, so this leaves 2^40 for later changes. */
  restoredVersionMax: Number.MAX_SAFE_INTEGER - 2 ** 40,
  /** Levels of nesting in a request. A level of an etcd transaction takes three in JSON and two in Protocol Buffers. */
  jsonDepthMax: 256,
  protobufDepthMax: 128,
  msgpackDepthMax: 32,
  /** Levels of an etcd transaction, including the outermost. The log format allows no more. */
  transactionDepthMax: 50,
  /**
   * Values in one JSON or MessagePack message, and nested messages and list items in one Protocol Buffers request. Millions of tiny values
   * fit into a request, and decoding them would stall the server for seconds.
   */
  decodedValuesMax: 262_144,
  protobufItemsMax: 65_536,
  /** Characters of a value that an error message quotes. */
  describedCharsMax: 80,
  /** The maximum frame size between servers. */
  frameBytesMax: 64 * MIB,
  /** The size of one snapshot chunk. */
  snapshotChunkBytes: 256 * KIB,
  /** A snapshot frame with a large entry is split into chunks of this size. One from release 3 may not fit into a message. */
  snapshotChunkBytesMax: 2 * MIB,
  /**
   * A frame of a snapshot holds whole entries. The largest is a Redis reply that a session recorded at release 3. Its limit of
   * 64 MiB counts 8 bytes for an integer, which can take three times as many.
   */
  snapshotFrameBytesMax: 256 * MIB,
} as const;

assert(limits.keyBytesMax <= limits.keyBytesConfigurableMax, 'default key limit within its ceiling');
assert(limits.valueBytesMax <= limits.valueBytesCeiling, 'default value limit within its ceiling');
assert(limits.valueBytesCeiling + 64 * KIB <= limits.entryBytesMax, 'an entry holds the largest value');
assert(limits.entryBytesMax + 64 * KIB <= limits.segmentBytes, 'a segment holds the largest entry');
assert(
  limits.entryBytesMax + limits.appendBytesMax <= limits.frameBytesMax,
  'a frame holds the largest append',
);
assert(3 * (limits.transactionDepthMax + 1) < limits.jsonDepthMax, 'JSON holds the deepest transaction');
assert(
  2 * (limits.transactionDepthMax + 1) < limits.protobufDepthMax,
  'protobuf holds the deepest transaction',
);
