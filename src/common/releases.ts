/**
 * A release is one number for every format that servers store or exchange. A cluster runs at one release, its cluster
 * version, and uses the features of a later release only after all members support it. CONTRIBUTING.md lists the formats.
 */

/** The newest release that this build supports. */
export const RELEASE = 7;

/**
 * The oldest release whose rules are in the source, and the oldest that a peer can have. The log of an earlier cluster version is applied by
 * a frozen state machine (`state/frozen/`), and no client is served until the cluster has reached this version.
 */
export const OLDEST_RELEASE = 6;

/**
 * The draft of `RELEASE` that this build implements, or 0 once its formats are final. Drafts are not compatible with each
 * other or with the final release. Increment this number with every change to an unreleased format, or to what the state
 * machine computes at `RELEASE`.
 */
export const DRAFT: number = 10;

/** The release that introduced each feature. Code asks `supports` for a feature, and never compares a release with a number. */
const FEATURES = {
  /** Backups can be restored through the log. */
  backups: 2,
  /** Log commands for users, backups and the history, and the fields of the expire command. */
  extendedCommands: 2,
  /** Earlier versions of keys are kept. */
  history: 2,
  /** The addresses of the members are in the log, instead of each server's configuration. */
  replicatedAddresses: 2,
  /** A leader can send heartbeats that need no response. */
  silentHeartbeats: 2,
  /** A large command is split across several log entries. */
  slicedCommands: 2,
  /** `identity.json` and the state header have the formats that name their release. */
  storedRelease: 2,
  /** An acknowledgement has the follower's sync time, and can ask to be notified of the commit at once. */
  syncInfo: 2,

  /** The keys of an expired or revoked lease are removed in one transaction. */
  atomicRemoval: 3,
  /** A quota can have the empty prefix. */
  emptyPrefixQuota: 3,
  /** A history that was never compacted includes the empty store. */
  emptyStoreInHistory: 3,
  /** A batch can contain large keys, and transactions that omit large values. */
  extendedOperations: 3,
  /** Hidden records count towards the number of keys that a transaction is allowed to scan. */
  hiddenRecordsCounted: 3,
  /** Keys can have up to `limits.keyBytesCeilingOfRelease3` bytes. */
  largeKeys: 3,
  /** A lease stores the name of the client that created it. */
  leaseClientNames: 3,
  /** A transaction from the etcd protocol compares a key's lease by its name. */
  leaseNameComparisons: 3,
  /** A transaction can leave large values out of its result. */
  omittedLargeValues: 3,
  /** A tombstone deletes a range of keys at once. */
  rangeTombstones: 3,
  /** Redis requests, collections and their pages. */
  redis: 3,
  /** A new leader reports an outage with the resume command. */
  resumeCommand: 3,
  /** A single write begins its own transaction, instead of reusing the versions of the previous one. */
  singleWriteTransactions: 3,
  /** A server accepts standby connections, which carry the heartbeats of a peer whose event loop is blocked. */
  standbyConnections: 3,
  /** Large values are stored in value files. */
  valueFiles: 3,

  /** The leader sets the cluster's wall clock with the clock command, and the TTLs of Redis keys count downtime. */
  clusterClock: 4,
  /** An import can make Redis databases read-only, and keep their keys from expiring. */
  liveImport: 4,
  /** The cluster records how far a continuous backup has stored the log, and servers keep the entries after that. */
  continuousBackups: 4,
  /** The cluster records the interval of scheduled backups. */
  backupSchedules: 4,
  /** The changes of Redis keys have their own share of the history, which is compacted separately. */
  historyShares: 4,
  /** The history keeps the pages of deleted Redis collections, and notes each edit of the others. */
  collectionHistory: 4,
  /** The work budget of a Redis request grows with its data. Charges and random seeds do not depend on caches. */
  growingWorkBudget: 4,
  /** The branches of collections store sizes, so a trim can detach subtrees. Large requests spill pages and build results in bulk. */
  sizedBranches: 4,
  /** Keys can have up to `limits.keyBytesCeiling` bytes, and Redis channel names up to `limits.redisChannelBytesMax`. */
  longKeys: 4,
  /** A large Redis string that a command changes in part is stored in pages. */
  pagedStrings: 4,
  /** The Redis commands PFADD, PFCOUNT and PFMERGE. */
  hyperLogLogs: 4,
  /** The geospatial Redis commands. */
  geoCommands: 4,
  /** The Redis command OBJECT. */
  objectCommands: 4,
  /** RANDOMKEY can choose keys after the first 1,000. */
  randomKeysAnywhere: 4,
  /** A Redis request is not charged for values that it does not use, and the history keeps the headers of records in value files. */
  unreadValues: 4,
  /** Hidden records count towards no limit of a Redis request or a transaction's conditions, so scans can skip them. */
  hiddenRecordsSkipped: 4,
  /** A storage quota refuses only the Redis requests that add data, and scripts can have the flag `allow-oom`. */
  quotaWaivers: 4,
  /** `identity.json` can record an unfinished recovery. A finished one needs no particular release. */
  recovery: 4,
  /** The Redis commands DUMP and RESTORE. */
  serializedValues: 4,
  /** The saved state includes the number of expiring keys in each Redis database. */
  savedExpiryTotals: 4,
  /** `redis.acl_check_cmd` knows all commands, ignores the number of arguments, and also checks channels and whole databases. */
  completeAclChecks: 4,
  /** Replicated settings can be changed, and are part of a backup. */
  replicatedSettings: 4,
  /** A role can have the permission to take backups. */
  backupPermission: 4,
  /** A role can deny Redis commands. */
  deniedCommands: 4,
  /** A server notifies its peers while a long entry or read stalls it. */
  stallNotices: 4,
  /** A Redis request in the log can have a tag, which client-side caching needs. */
  requestTags: 4,
  /** Servers send each other the positions of SCAN cursors through the log. */
  sharedCursors: 4,
  /** The stored size of a collection, which quotas count, is at least one byte for each element. */
  emptyElementsCounted: 4,
  /** Servers report their disk space to each other, and writes that add data are refused while it is nearly used up. */
  spaceReserve: 4,
  /** The compact command can discard the last change too, which may hold all the space. */
  fullCompaction: 4,
  /** etcd clients can activate alarms, which refuse writes. */
  alarms: 4,
  /** A Redis request in the log that throws an unexpected exception replies with an internal error, instead of blaming damage. */
  internalErrorReplies: 4,
  /** RENAME, MOVE and COPY give the destination the lease and the memcached flags of the source. */
  transferredAttachments: 4,
  /** A large reply that a session records is stored in several entries, until `boundedReplies`. */
  splitReplies: 4,

  /** A server reports its condition to a peer that considers handing over to it. */
  fitnessReports: 5,
  /** The state records that the cluster's clock was set back, so that its correction does not count as downtime. */
  clockSetbacks: 5,
  /** Peers name their processes in the handshake, which distinguishes a clone from its original. */
  processIds: 5,
  /** The members record their memory in the state, and a Redis request is limited by that of the smallest. */
  requestMemory: 5,
  /** The replies that sessions record share a fixed space, servers mark their own batches, and a keep-alive can acknowledge replies. */
  boundedReplies: 5,
  /** A server can store a script without running it, so read-only scripts stay out of the log. */
  localScripts: 5,
  /** An unfinished recovery in `identity.json` can list requests to skip. A finished one needs no particular release. */
  skippedRequests: 5,
  /** A full restore replaces the users with which a cluster was founded again. */
  replacedUsers: 5,
  /** A token has a label, a creation time and the time of its last use. */
  tokenDetails: 5,
  /** Replicated settings can override some settings of the configuration files. */
  fileSettings: 5,
  /** A restore records the cluster of its backup, and the backup commands can report on their location. */
  backupNotes: 5,
  /** An expiry time stays capped at 2^53 - 1 when the cluster's clock moves forward. */
  cappedExpiryTimes: 5,
  /** A quota can evict keys, which the leader names in an expire command. */
  eviction: 5,
  /** SCAN cursors have 14 digits, also in scripts, and the state keeps the positions of those that scripts use. */
  scriptCursors: 5,
  /** Scripts can call INFO and PUBSUB. */
  serverCommandsInScripts: 5,
  /** The replicated setting `redisIdleMsMax`. */
  idleTimeout: 5,
  /** Subscription counts are removed in chunks, and a server that sends all of its counts again removes the outdated ones itself. */
  chunkedCounts: 5,
  /** Matching a message against the subscribed patterns does not count towards the publisher's work budget. */
  freePatternMatching: 5,
  /** A heartbeat can ask for a read lease, during which its receiver does not vote. */
  leaseReads: 5,
  /** A record in the log can follow a gap, so that two writes can be in flight. */
  logGaps: 5,

  /** The state records up to which version the history has changes of keys outside caches. */
  briefHistory: 6,
  /** The state records when ranges of keys last changed, so that an idle watch can resume from a compacted version. */
  quietRanges: 6,
  /** A role can allow administrative Redis commands. */
  allowedCommands: 6,
  /** `redis.acl_check_cmd` checks the subcommands of SLOWLOG and LATENCY, and knows all commands that require an administrator. */
  exactAclChecks: 6,
  /** A user can have several passwords, known by their SHA-256 digests, or accept any password. */
  passwordSets: 6,
  /** A role can rename Redis commands. */
  renamedCommands: 6,
  /** A role can have Redis's ACL rules, and a user can be disabled. */
  aclRules: 6,
  /** The leader limits the size of caches while the disks are short of space. */
  diskEviction: 6,
  /** A quota can turn the history of its keys' values off. */
  quotasWithoutHistory: 6,
  /** A server reports that it is still freeing disk space, so that writes wait instead of being refused. */
  spaceFreeing: 6,
  /** Servers report how much one entry can change on their disks, and the leader limits Redis requests to that. */
  changeLimit: 6,
  /** The leader announces how far its slowest follower has got, so that the others keep the log for it. */
  slowestFollower: 6,
  /** The acceptor of a peer connection can ask the dialer to replace it. */
  connectionRenewal: 6,
  /** A snapshot announces its size. */
  snapshotSize: 6,
  /** The replicated settings that limit the unread messages of a Redis subscriber. */
  subscriberLimits: 6,
  /** The replicated settings for the legacy clients of an adopted cluster. */
  adoption: 6,
  /** The replicated setting `redisDatabases`. */
  databaseCount: 6,
  /** The commands and options that Valkey 9 and Redis 8 add to strings, bitmaps, sorted sets, streams and geospatial indexes. */
  newerCommands: 6,
  /** The fields of Redis hashes can expire, with the commands for that, and HGETDEL. */
  fieldExpiry: 6,
  /** Function libraries, which are also in backups, and FCALL. */
  functions: 6,
  /** SCRIPT SHOW; `os.clock`, WAIT and WAITAOF in scripts; and a script that declares writes is refused above `maxmemory`. */
  newerScripting: 6,
  /** The state records the latest flushes of Redis databases. */
  flushRecords: 6,
  /** A live import reports whether it is working, blocked or has ended. */
  importReports: 6,
  /** The entry of a server can leave it to the leader whether that server votes. */
  assignedVotes: 6,

  /** The state records the first index of each term. */
  timeline: 7,
  /** Peers compare their histories in the handshake. */
  comparedHistories: 7,
  /** A restore can replace the data of a cluster, and its end counts as a change of every key. */
  replacingRestores: 7,
  /** A server with `replicaof` keeps Redis from starting on its files. Release 6 would not remove that guard after a downgrade. */
  guardedReplicas: 7,
  /** Members replace their secret and token when a password is removed. Release 6 could not fetch the new ones. */
  rotatedKeys: 7,
  /** The state records the Sentinels, with whose grant one of two voters continues alone. */
  witnesses: 7,
  /** Changing a function library needs the permission to write all Redis keys, and HGETEX with an option needs that for its key. */
  confinedWrites: 7,
  /** The replicated setting `redisRdbVersion`, which DUMP and snapshots follow. */
  originFormat: 7,
  /**
   * SORT with DESC keeps elements of equal weight in their order. An import orders small sets and SORT's ties as Redis does, and
   * likewise counts the entries that a consumer group has read.
   */
  faithfulReplay: 7,
  /** A change of a quota can require that the quota still has certain limits. */
  conditionalQuotas: 7,
} as const;

export type Feature = keyof typeof FEATURES;

/** The release that introduced a feature, for messages and tables. */
export const releaseOf = (feature: Feature): number => FEATURES[feature];

/** Whether a cluster version, or data written at a release, has a feature. The first test spares hot paths a lookup by name. */
export const supports = (release: number, feature: Feature): boolean =>
  release >= RELEASE || release >= FEATURES[feature];

/** A release, or one draft of it. */
export interface ReleaseDraft {
  readonly release: number;
  /** Absent for a final release. */
  readonly draft?: number;
}

/** Copies only the release and the draft, for a message or a file header. */
export const releaseDraftOf = ({ release, draft }: ReleaseDraft): ReleaseDraft =>
  draft === undefined ? { release } : { release, draft };

/** What a build must support to use some data. Stored as JSON in the log, the state, snapshots and `identity.json`. */
export interface ReleaseNeed extends ReleaseDraft {
  /** The first version of kvraft that supports the release. Older builds print it when they refuse the data. */
  readonly version: string;
}

/** Indexed by release. */
const FIRST_VERSIONS = ['', '0.1.0', '0.2.0', '0.3.0', '0.4.0', '0.5.0', '0.6.0', '0.7.0'];

/** The first version of kvraft that supports a release. */
export const versionFor = (release: number): string => FIRST_VERSIONS[release] ?? '';

/** The release requirement of data that this build writes at a release. */
export function needFor(release: number): ReleaseNeed {
  const need = { release, version: versionFor(release) };
  return release === RELEASE && DRAFT !== 0 ? { ...need, draft: DRAFT } : need;
}

/** The release requirement of data that names no release. */
export const RELEASE_1: ReleaseNeed = needFor(1);

/** Whether a release that this build supports comes in a different draft than the one that this build implements. */
export const isOtherDraft = ({ release, draft }: ReleaseDraft): boolean => draft !== needFor(release).draft;

/** For messages: "release 2", or "draft 1 of release 3". */
export const describeRelease = ({ release, draft }: ReleaseDraft): string =>
  draft === undefined ? `release ${release}` : `draft ${draft} of release ${release}`;
