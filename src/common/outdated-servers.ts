/** The one refusal that clients and commands give a server whose release they no longer support. */
import { OLDEST_RELEASE, RELEASE, versionFor } from './releases.ts';

const OLDEST_VERSION = versionFor(OLDEST_RELEASE);

/** Completes a sentence that starts with the name of a server. */
export const OUTDATED_SERVER = `runs a version of kvraft before ${OLDEST_VERSION}: upgrade to ${OLDEST_VERSION} first, or stop all servers and start them with this version`;

/** Whether a version of kvraft is older than the first one that supports a release. */
export const isBeforeRelease = (program: string, release: number): boolean =>
  program.localeCompare(versionFor(release), 'en', { numeric: true }) < 0;

/** Whether a status comes from such a server. It then lacks fields that its type requires, so nothing else may read it. */
export const isOutdated = ({ program = '' }: { readonly program?: string }): boolean =>
  isBeforeRelease(program, OLDEST_RELEASE);

/**
 * Whether a leader keeps its cluster below the oldest cluster version at which this build serves. A leader with this build
 * would migrate the data at once.
 */
export const precedesMigration = (leader: { readonly program: string; readonly release: number }): boolean =>
  leader.release < OLDEST_RELEASE && isBeforeRelease(leader.program, RELEASE);

/** Whether the message of a failure contains the refusal. */
export const namesOutdatedServer = (failure: string | undefined): boolean =>
  failure?.includes(OUTDATED_SERVER) === true;
