/**
 * A release is one number for every format that servers store or exchange. A cluster runs at one release, its cluster
 * version, and uses the features of a later release only after all members support it. CONTRIBUTING.md lists the formats.
 */

/** The newest release that this build supports. A build also supports every earlier release. */
export const RELEASE = 3;

/**
 * The draft of `RELEASE` that this build implements, or 0 once its formats are final. Drafts are not compatible with each
 * other or with the final release. Increment this number with every change to an unreleased format, or to what the state
 * machine computes at `RELEASE`.
 */
export const DRAFT: number = 0;

/** A release, or one draft of it. */
export interface ReleaseDraft {
  readonly release: number;
  /** Absent for a final release. */
  readonly draft?: number;
}

/** What a build must support to use some data. Stored as JSON in the log, the state, snapshots and `identity.json`. */
export interface ReleaseNeed extends ReleaseDraft {
  /** The first version of kvraft that supports the release. Older builds print it when they refuse the data. */
  readonly version: string;
}

/** Indexed by release. */
const FIRST_VERSIONS = ['', '0.1.0', '0.2.0', '0.3.0'];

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
