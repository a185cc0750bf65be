/** The members and settings in the servers' configurations, compared with the cluster's and with each other. */
import { FILE_SETTINGS } from '../../../api/settings.ts';
import { REMOVE_AFTER_MS } from '../../../replication/replica/members/vote-policy.ts';
import { configuredSettings, type ConfiguredSettings } from '../configured-settings.ts';
import { groupBy, idsOf, listed, type Facts } from '../facts.ts';
import { unlistedLeader, type KnownAddress, type ReplicationFields } from '../member-status.ts';
import { all, type Fields, type Problems } from '../subsystem.ts';
import { isOfSecureCluster, type SecureFields } from './access.ts';

export interface ConfigurationFields {
  /** The addresses of all servers, as known to this server. */
  readonly places: readonly KnownAddress[];
  /** True if all servers use the replicated addresses; false if each uses its own configuration. */
  readonly arePlacesReplicated: boolean;
  /** One message for each server whose address in this server's configuration differs from the cluster's record. */
  readonly differences: readonly string[];
  /** The path of this server's configuration. Only administrators get it. */
  readonly configFile?: string;
  /** The cluster-wide settings that this server takes from its configuration. */
  readonly configuredSettings: ConfiguredSettings;
  /** One message for each setting that this server does not apply as it was given. Only administrators get them. */
  readonly ignoredSettings?: readonly string[];
}

export const fields: Fields<ConfigurationFields> = {
  places: { read: ({ directory }) => directory.addresses, othersSee: all },
  arePlacesReplicated: { read: ({ directory }) => directory.isReplicated, othersSee: all },
  differences: { read: ({ directory }) => directory.differences, othersSee: all },
  configFile: { read: ({ config }) => config.file },
  configuredSettings: {
    read: ({ config, machine }) => configuredSettings(config, machine.chosenSettings),
    othersSee: all,
  },
  ignoredSettings: { read: ({ logger }) => logger.ignored },
};

type Status = ReplicationFields & ConfigurationFields & SecureFields;

/** Whether a server is neither a voter nor a learner: it has been removed, or has not joined yet. */
export function isOutsider(id: number, { engine, newest }: Facts): boolean {
  if (engine !== 'raft' || newest === undefined || newest.voters.length === 0) return false;
  return !newest.voters.includes(id) && !newest.learners.includes(id);
}

/** Names the configurations of these servers. */
const filesOf = (servers: readonly Status[]): string[] =>
  groupBy(servers, ({ configFile = 'the configuration' }) => [configFile]).map(
    ([file, owners]) => `${file} on ${listed('server', idsOf(owners))}`,
  );

/** Until the cluster replicates the addresses, each server lists those of its own file. */
function removalOf(id: number, { running, configFile }: Facts<Status>): string {
  const listing = running.filter(
    ({ places, arePlacesReplicated }) => !arePlacesReplicated && places.some((place) => place.id === id),
  );
  const files = [...(configFile === undefined ? [] : [configFile]), ...filesOf(listing)];
  const restart = listing.length === 0 ? '' : ', and restart them one at a time';
  return `remove it from ${files.join(' and from ') || 'the configuration'}${restart}`;
}

export const problems = {
  /** A voter that is missing from the configuration is no longer started, but still counts towards the quorum. */
  'voter-unlisted': {
    severity: 'warning',
    rank: 320,
    meaning: 'A voter is missing from the configuration, but still counts towards the quorum.',
    find: ({ engine, servers, newest, command }) => {
      const voters = new Set(engine === 'raft' ? newest?.voters : []);
      return [...voters]
        .filter((voter) => !servers.some(({ id }) => id === voter))
        .map((id) => {
          const leads = id === unlistedLeader(servers);
          return {
            servers: [id],
            summary: `server ${id} is ${leads ? 'the leader' : 'a voter'} but is missing from the configuration`,
            nextStep: leads
              ? 'add it back'
              : `remove it with ${command(`member remove ${id}`)}, or add it back and start it`,
          };
        });
    },
  },
  'settings-differ': {
    severity: 'warning',
    rank: 480,
    meaning: 'The configurations of the servers disagree about a cluster-wide setting.',
    find: ({ running, newest, command }) => {
      // A lagging server may not know yet that the cluster has set a setting.
      return Object.keys(newest?.configuredSettings ?? {}).flatMap((name) => {
        const groups = groupBy(running, ({ configuredSettings }) => {
          const value = configuredSettings[name];
          return value === undefined ? [] : [String(value ?? 'not set')];
        });
        if (groups.length < 2) return [];
        const values = groups.map(([value, servers]) => `${value} on ${listed('server', idsOf(servers))}`);
        return {
          servers: idsOf(running),
          summary: `the configurations disagree about ${name}: ${values.join('; ')}`,
          nextStep:
            name in FILE_SETTINGS
              ? `choose one value for all servers with ${command(`settings set ${name} <value>`)}`
              : 'give it the same value in the file and the environment of every server, and restart the changed ones one at a time',
        };
      });
    },
  },
  'member-pending': {
    severity: 'notice',
    rank: 540,
    meaning: 'A server that was added or moved has not joined yet.',
    find: ({ newest, command, running }) =>
      (newest?.places ?? []).flatMap(({ id, at, to, voting }) =>
        to === undefined
          ? []
          : {
              servers: [id],
              summary: `server ${id} is expected at ${to.host}, but has not joined there yet`,
              nextStep:
                voting !== undefined && at === null
                  ? `if it is running, read its log, and check that both sides can reach each other's Redis port; it is forgotten after ${REMOVE_AFTER_MS / 60_000} minutes`
                  : `${running.some(isOfSecureCluster) ? `install its bundle there; ${command(`member replace ${id} ${to.host}`)} prints the command again` : 'start it there with `kvraft server --join`'}${at === null ? `, or cancel with ${command(`member remove ${id}`)}` : ''}`,
            },
      ),
  },
  'config-outdated': {
    severity: 'notice',
    rank: 550,
    meaning: 'A configuration has an outdated address, or a server that is not a member.',
    find: (facts) => {
      const isPending = (id: number): boolean =>
        facts.newest?.places.some((place) => place.id === id && place.to !== undefined) === true;
      const outsiders = facts.servers.filter(({ id, up }) => !up && isOutsider(id, facts) && !isPending(id));
      return [
        ...groupBy(facts.running, ({ differences }) => differences).map(([text, servers]) => ({
          servers: idsOf(servers),
          summary: `${listed('server', idsOf(servers))}: ${text}`,
          nextStep: `update ${filesOf(servers).join(' and ')} when convenient, because commands and clients use it to find the servers`,
        })),
        ...outsiders.map(({ id }) => ({
          servers: [id],
          summary: `server ${id} is in the configuration, but is not running and is not a member`,
          nextStep: facts.running.some(isOfSecureCluster)
            ? `if it is new, install its bundle, which ${facts.command(`member replace ${id} <host>`)} writes again; otherwise ${removalOf(id, facts)}`
            : `${removalOf(id, facts)}, or start it if it is new`,
        })),
      ];
    },
  },
  'setting-ignored': {
    severity: 'notice',
    rank: 555,
    meaning: 'A Redis directive or a CONFIG SET does not have its usual effect.',
    find: ({ running }) =>
      groupBy(running, ({ ignoredSettings = [] }) => ignoredSettings).map(([text, servers]) => ({
        servers: idsOf(servers),
        summary: `${listed('server', idsOf(servers))}: ${text}`,
        nextStep:
          'follow the advice in the message, if you need the usual effect; the notice lasts as long as the setting',
      })),
  },
} satisfies Problems<Status>;
