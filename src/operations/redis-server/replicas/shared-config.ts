/** Decides whose configuration gives a cluster its users and its replicated settings. */
import { isDeepStrictEqual } from 'node:util';
import { messageOf } from '../../../common/errors.ts';
import { sha256Of } from '../../../common/password-hash.ts';
import { addressText } from '../../../replication/net/tcp-sockets.ts';
import { hasCluster } from '../../../server/members/joiner/standing.ts';
import type { LocalMember } from '../../../server/members/replicaof/local-member.ts';
import { lineOf } from '../../../server/protocols/redis/acl/descriptions.ts';
import type { OwnRules, SettingsReport } from '../../../server/protocols/redis/replication.ts';
import type { ConfiguredUsers } from '../configured-users.ts';
import type { Translation } from '../translate.ts';
import type { ServerRole } from './role.ts';
import { surveyMembers } from './survey.ts';

type Digests = SettingsReport['digests'];

const USERS = 'the users and passwords';

function digestsOf(translation: Translation, users: ConfiguredUsers): Digests {
  const values = {
    [USERS]: Array.from(users.declared, ([name, user]) => lineOf(name, user)).sort(),
    'rename-command': Array.from(translation.renamed, (names) => names.join(' ')).sort(),
    maxmemory: [translation.maxmemory.bytes, translation.maxmemory.evict],
    databases: translation.databases,
    timeout: translation.idleSecondsMax,
    'notify-keyspace-events': translation.events,
    'tracking-table-max-keys': translation.trackedKeysMax,
    'client-output-buffer-limit pubsub': translation.outputLimits.subscribers,
    ...translation.limits,
  };
  return Object.fromEntries(
    Object.entries(values).map(([name, value]) => [name, sha256Of(JSON.stringify([value]))]),
  );
}

/** Stands for what a replica enforces by itself if the cluster has something else. */
const rulesIn = (digests: Digests): string => `${digests[USERS]} ${digests['rename-command']}`;

/** The names of the settings that differ. Another version can know more of them. */
const differences = (own: SettingsReport, other: SettingsReport): string[] =>
  Object.keys(own.digests).filter((name) => (other.digests[name] ?? own.digests[name]) !== own.digests[name]);

/** The primaries, or without any, all members. `others` has null for a member that does not respond. */
function deciding(
  own: SettingsReport,
  others: readonly (SettingsReport | null)[],
): readonly (SettingsReport | null)[] {
  const primaries = others.filter((other) => other?.isPrimary);
  return own.isPrimary || primaries.length > 0 ? primaries : others;
}

const isUnanimous = (own: SettingsReport, others: readonly (SettingsReport | null)[]): boolean =>
  deciding(own, others).every((other) => other !== null && differences(own, other).length === 0);

export interface SharedConfigParts {
  readonly member: LocalMember;
  readonly role: ServerRole;
  readonly translation: Translation;
  readonly configured: ConfiguredUsers;
}

/** Applies the configuration of one run to the cluster, or finds out whether the cluster has the same. */
export class SharedConfig {
  /** Null if the cluster has them too. */
  ownRules: OwnRules | null = null;
  hasOwnFile = false;
  readonly #parts: SharedConfigParts;
  /** A server that becomes the primary by a command applies nothing. */
  readonly #isSource: boolean;
  #digests: Digests;
  #isCompared: boolean;

  constructor(parts: SharedConfigParts) {
    const { member, translation, configured } = parts;
    this.#parts = parts;
    this.#isSource = translation.replication.primary === null;
    this.#digests = digestsOf(translation, configured);
    this.#isCompared = member.record.sharedRules === rulesIn(this.#digests);
    this.hasOwnFile = !this.#isCompared && !parts.role.isPrimary;
    if (!this.#isCompared) this.#noteRules(false);
    configured.onDeclared = () => {
      this.#digests = digestsOf(translation, configured);
      // ACL SAVE and ACL LOAD leave the names of commands as they are.
      this.#noteRules(this.ownRules === null || (!this.hasOwnFile && translation.renamed.size === 0));
    };
  }

  get report(): SettingsReport {
    const { member, role } = this.#parts;
    return {
      isPrimary: role.isPrimary,
      follows: role.follows,
      isLeader: member.local.isLeader,
      digests: this.#digests,
    };
  }

  /** For a server that has given the cluster its users before it opened its ports. */
  noteApplied(): void {
    if (this.#parts.role.isPrimary) this.#noteRules(true);
  }

  /** Takes note of the member at the `replicaof` address, and returns whether it is a primary with other settings. */
  differsFrom(other: SettingsReport): boolean {
    const { config, logger } = this.#parts.member.parts;
    if (!other.isPrimary || config.primary === null) return false;
    this.#compareRules([other]);
    const names = differences(this.report, other);
    const limit = this.ownRules === null ? '' : ', and this server allows its clients only what both allow';
    if (names.length === 0) logger.applied('replicated settings');
    else
      logger.ignoring(
        'replicated settings',
        `${names.join(', ')} of this server differ from those of ${addressText(config.primary)}, whose configuration applies to the whole cluster${limit}: give all servers the same`,
      );
    return names.length > 0;
  }

  /** `configure` gives the cluster this server's users and settings. Returns true when there is nothing more to do in this run. */
  async apply(configure: () => Promise<void>): Promise<boolean> {
    const { member, role } = this.#parts;
    const { logger } = member.parts;
    if (!hasCluster(member.local) || member.local.hasLeader !== true) return false;
    const isDue =
      (this.#isSource && role.isPrimary) || !isDeepStrictEqual(this.#digests, member.record.settings);
    if (!isDue && this.#isCompared) return !role.isUndecided;
    try {
      const others = await surveyMembers(member);
      if (!role.isPrimary) this.#compareRules(deciding(this.report, others));
      if (!isDue || role.isUndecided || !this.#counts(others)) return false;
      await configure();
      if (member.record.stage === 'member') member.remember({ settings: this.#digests });
      this.#noteRules(true);
      logger.succeeded('redis-settings');
      return true;
    } catch (error) {
      if (!member.isOver) logger.failed('redis-settings', messageOf(error));
      return false;
    }
  }

  #counts(others: readonly (SettingsReport | null)[]): boolean {
    const { logger } = this.#parts.member.parts;
    const own = { ...this.report, isPrimary: this.#isSource && this.#parts.role.isPrimary };
    const counts = isUnanimous(own, others);
    if (counts) logger.applied('edited settings');
    else
      logger.ignoring(
        'edited settings',
        own.isPrimary
          ? 'the users and settings of this server do not apply to the cluster, because another server without replicaof has different ones: give one of them a replicaof, or both the same configuration'
          : 'the edited users and settings of this server do not apply yet: give the server without replicaof the same, and restart it. If every server has a replicaof, they apply when all have them',
      );
    return counts;
  }

  #compareRules(others: readonly (SettingsReport | null)[]): void {
    const areEqual = others.every(
      (other) => other !== null && rulesIn(other.digests) === rulesIn(this.#digests),
    );
    // Among replicas alone, a difference can be the start of an edit of all of them.
    if (!areEqual && !others.some((other) => other?.isPrimary)) return;
    this.#isCompared = true;
    this.#noteRules(areEqual);
  }

  #noteRules(areShared: boolean): void {
    const { configured, translation } = this.#parts;
    if (areShared) this.hasOwnFile = false;
    this.ownRules = areShared ? null : { users: configured.declared, renamed: translation.renamed };
    this.record();
  }

  /** Records for the next start whether the cluster has these rules. Call it regularly, because a single server can become a member. */
  record(): void {
    const { member } = this.#parts;
    const { stage, sharedRules: recorded } = member.record;
    const sharedRules = this.ownRules === null ? rulesIn(this.#digests) : undefined;
    // The rules of a placeholder say nothing about the cluster that it will join.
    if ((stage === 'member' || stage === 'joining') && sharedRules !== recorded && !member.isOver)
      member.remember({ sharedRules });
  }
}
