/**
 * A release is one number for every format that servers store or exchange. A cluster runs at one release, its cluster
 * version, and uses the features of a later release only after all members support it. docs/internals/releasing.md lists the formats.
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
export const DRAFT: number = 0;

/** The release that introduced each feature since `OLDEST_RELEASE`. Code asks `supports` for a feature, and never compares a release with a number. */
const FEATURES = {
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
  /** A plain batch can hold Redis requests, which share their headers. */
  redisGroups: 7,
  /** A plain SET counts against the limit on the changes of an entry, like every other write. */
  limitedSets: 7,
  /** RANDOMKEY does not list the first thousand keys of a large database. */
  sampledRandomKeys: 7,
  /** Expiry removes all expired fields of a hash at once, if few others remain. */
  cutFields: 7,
  /** A function that changes a local variable of its library fails. */
  constantLibraries: 7,
  /** A script's reply is not charged for looking up the special fields of a table that has no fields. */
  plainReplyTables: 7,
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
