/** The joiner's source for a server whose configuration lists its cluster. That includes a pod, and a server that has used `--join`. */
import type { Logger } from '../../../base/logger.ts';
import type { ServerEndpoints } from '../../../replication/net/server-address.ts';
import type { Endpoint } from '../../protocols/redis/cluster-view.ts';
import type { KnownAddress } from '../../status/member-status.ts';
import type { NewIncarnation } from '../join.ts';
import { askToJoin } from './admission.ts';
import type { Decision, Permissions, Rebuild } from './decide.ts';
import type { AskPeer, Source } from './joiner.ts';
import type { Answer, Holdings, Local, Standing } from './standing.ts';

/** The `waiting` status of a removed member. */
export const REMOVED = 'to be stopped: it was removed from the cluster';

/** A founder that starts late hears the leader within this time, and needs no new identity. */
export const FIRST_CHECK_MS = 500;

/** For a server that adds and rebuilds itself, because no operator does (docs/adr/0039-pods-manage-their-membership.md). */
export interface SelfService {
  readonly endpoints: ServerEndpoints;
  readonly isOwnHost: (host: string) => boolean;
  /** Whether the server is meant to be a member now. */
  readonly isWanted: () => Promise<boolean>;
  readonly onOutcome: (error: unknown) => void;
}

/** For a cluster that is founded only once, whose empty servers look for it (docs/adr/0071-founding-happens-once.md). */
export interface Search {
  readonly host: string;
  /** True as long as the server has never had a key, and has not been open to applications. */
  readonly isUnused: () => boolean;
  /** The unknown servers that have tried to connect. */
  readonly strangers: () => readonly Endpoint[];
  /** Records the members of a cluster that was in use before this server started. Returns whether they are at other addresses. */
  readonly record: (entries: readonly KnownAddress[]) => boolean;
}

export interface ConfiguredParts {
  /** Null while the server is restarting. */
  readonly local: () => Local | null;
  readonly timeline: Source['timeline'];
  /** All known and candidate addresses of the other members. */
  readonly others: () => readonly Endpoint[];
  readonly ask: AskPeer;
  readonly logger: Logger;
  readonly onRemoved: (isRemoved: boolean) => void;
  /** Stops the server. Unless `isStillSafe` fails, it then moves any data aside, and starts with this identity or without one. */
  readonly restart: (
    identity: NewIncarnation | null,
    isStillSafe: (holdings: Holdings) => boolean,
  ) => Promise<void>;
  readonly selfService?: SelfService | undefined;
  readonly search?: Search | undefined;
}

const isBlank = ({ acknowledged, lastWrite }: Holdings): boolean =>
  acknowledged.index + lastWrite.index === 0;

export class ConfiguredSource implements Source {
  readonly permissions: Permissions;
  readonly timeline: Source['timeline'];
  readonly #parts: ConfiguredParts;

  constructor(parts: ConfiguredParts) {
    this.#parts = parts;
    this.timeline = parts.timeline;
    const rebuilds = parts.selfService !== undefined;
    this.permissions = { rejoins: rebuilds || parts.search !== undefined, rebuilds };
  }

  local(): Local | null {
    const own = this.#parts.local();
    if (own === null) return null;
    // Only a search takes a server out of a cluster that it has helped to found. One that hears a leader has been admitted.
    const isUnused = own.clusterId !== '' && this.#parts.search?.isUnused() === true;
    return {
      ...own,
      isUnused,
      // `Integrity` repairs it under the same id.
      isStale: false,
      stage: own.stage === 'waiting' && own.hasLeader === true ? 'joining' : own.stage,
    };
  }

  addresses({ hasLeader, doubt }: Local): readonly Endpoint[] {
    const { others, search } = this.#parts;
    if (search?.isUnused() === true) return [...others(), ...search.strangers()];
    return hasLeader === true && doubt === null ? [] : others();
  }

  isSource({ isUnused }: Standing): boolean {
    return this.#parts.search === undefined || !isUnused;
  }

  report(decision: Decision, { hasLeader }: Local): void {
    const cause =
      decision.step === 'refuse' ? decision.conflict : decision.step === 'rebuild' && decision.reason;
    // A removed member stays so while the others are silent.
    if (cause === 'removed' || hasLeader === true) this.#parts.onRemoved(cause === 'removed');
  }

  onOutcome(error: unknown): void {
    this.#parts.selfService?.onOutcome(error);
  }

  async join(inviter: Answer | undefined): Promise<void> {
    const { search, restart, logger } = this.#parts;
    if (search?.record(inviter?.roster?.entries ?? []) !== true) return this.#apply(inviter, isBlank);
    logger.warn({ clusterId: inviter?.clusterId }, 'this server has no data, and has found its cluster');
    await restart(null, isBlank);
  }

  async rebuild({ successor }: Rebuild, isStillSafe: (holdings: Holdings) => boolean): Promise<void> {
    const { search, selfService, restart, logger } = this.#parts;
    if (selfService !== undefined) return this.#apply(successor, isStillSafe);
    search?.record(successor?.roster?.entries ?? []);
    logger.warn({ clusterId: successor?.clusterId }, 'this server has no data, and has found its cluster');
    await restart(null, isStillSafe);
  }

  async #apply(member: Answer | undefined, isStillSafe: (holdings: Holdings) => boolean): Promise<void> {
    const { selfService, search, others, ask, restart, logger } = this.#parts;
    const own = this.local();
    if (own === null || member === undefined || (await selfService?.isWanted()) === false) return;
    const admission = await askToJoin({
      addresses: [member.address, ...others()],
      ask,
      serverId: own.serverId,
      replacesMember: this.permissions.rejoins,
      entry:
        selfService && ((server) => ({ kind: 'add', server, place: selfService.endpoints, copy: false })),
      isOwnHost: selfService?.isOwnHost ?? ((host) => host === search?.host),
      replaced: member.replaces,
    });
    if (admission === null) return;
    const cause =
      own.stage === 'waiting'
        ? 'this server has no data'
        : "the cluster no longer accepts this server's data";
    logger.info(admission.joins, `${cause}: joining its cluster as a new member`);
    await restart(admission.joins, isStillSafe);
  }
}
