import type { LocalMember } from '../../../server/members/replicaof/local-member.ts';
import type { SettingsReport } from '../../../server/protocols/redis/replication.ts';

/** Sends a request to all other members, or to one. The map has null for a member that does not respond. */
export async function askMembers<Response>(
  member: LocalMember,
  ask: string,
  only?: number,
): Promise<Map<number, Response | null>> {
  const { entries, serverId } = member.local;
  const responses = entries.flatMap(({ id, at }) =>
    at === null || id === serverId || id !== (only ?? id)
      ? []
      : member.parts.network.askPeer({ host: at.host, port: at.logPort }, { ask }).then(
          (response) => [id, response as Response | null] as const,
          () => [id, null] as const,
        ),
  );
  return new Map(await Promise.all(responses));
}

/** The settings and roles of the other members, with null for each that does not respond or is still starting. */
export async function surveyMembers(member: LocalMember): Promise<(SettingsReport | null)[]> {
  const responses = await askMembers<{ readonly settings?: SettingsReport | null }>(member, 'redis-settings');
  return Array.from(responses.values(), (response) => response?.settings ?? null);
}
