/** Decides whose configuration gives a cluster its users and its replicated settings. */
import { isDeepStrictEqual } from 'node:util';
import { sha256Of } from '../../../common/password-hash.ts';
import { lineOf } from '../../../server/protocols/redis/acl/descriptions.ts';
import type { SettingsReport } from '../../../server/protocols/redis/replication.ts';
import type { ConfiguredUsers } from '../configured-users.ts';
import type { Translation } from '../translate.ts';

export function settingsReportOf(translation: Translation, users: ConfiguredUsers): SettingsReport {
  const values = {
    'the users and passwords': Array.from(users.initial, ([name, user]) => lineOf(name, user)).sort(),
    'rename-command': Array.from(translation.renamed, (names) => names.join(' ')).sort(),
    maxmemory: [translation.maxmemory.bytes, translation.maxmemory.evict],
    databases: translation.databases,
    timeout: translation.idleSecondsMax,
    'notify-keyspace-events': translation.events,
    'tracking-table-max-keys': translation.trackedKeysMax,
    'client-output-buffer-limit pubsub': translation.outputLimits.subscribers,
  };
  return {
    isPrimary: translation.replication.primary === null,
    digests: Object.fromEntries(
      Object.entries(values).map(([name, value]) => [name, sha256Of(JSON.stringify([value]))]),
    ),
  };
}

/** The names of the settings that differ. Another version can know more of them. */
export const differences = (own: SettingsReport, other: SettingsReport): string[] =>
  Object.keys(own.digests).filter((name) => (other.digests[name] ?? own.digests[name]) !== own.digests[name]);

/** Whether all primaries agree with a configuration, or without any, all members. `others` has null for a member that does not respond. */
export function isUnanimous(own: SettingsReport, others: readonly (SettingsReport | null)[]): boolean {
  const primaries = others.filter((other) => other?.isPrimary);
  const deciding = own.isPrimary || primaries.length > 0 ? primaries : others;
  return deciding.every((other) => other !== null && differences(own, other).length === 0);
}

export const isEdited = (own: SettingsReport, earlier: SettingsReport['digests'] | undefined): boolean =>
  !isDeepStrictEqual(own.digests, earlier);
