/** Lost, damaged and differing data, and requests that servers cannot apply (docs/adr/0068-fatal-requests.md). */
import { ageText } from '../../../base/age-text.ts';
import { entryIndexOf, fatalText } from '../../../common/fatal-request.ts';
import { excludes } from '../../../replication/replica/integrity/verdicts.ts';
import { groupBy, idsOf, listed, perServer, type Facts } from '../facts.ts';
import { assignsVotes, isEmptied, type KnownAddress, type ReplicationFields } from '../member-status.ts';
import type { IntegrityStatus } from '../parts.ts';
import { only, type Fields, type Metrics, type Problems } from '../subsystem.ts';
import { isOfSecureCluster, type SecureFields } from './access.ts';
import { stepForClone } from './clones.ts';

export interface IntegrityFields {
  /** A digest of the state at `lastApplied`. Servers with the same `lastApplied` have the same digest. */
  readonly stateHash: string;
  readonly integrity: IntegrityStatus;
}

export const fields: Fields<IntegrityFields> = {
  // Comparing the hash before and after a write lets a user test guesses of any key and value.
  stateHash: { read: (_, current) => current.stateHash, othersSee: () => '' },
  integrity: { read: ({ integrity }) => integrity.status(), othersSee: withoutDetails },
};

const HIDDEN_DAMAGE = 'only administrators see the details';

/** The description of damage can name a key. */
function withoutDetails(integrity: IntegrityStatus): IntegrityStatus {
  const { damage, fatalRequest, lastRepair } = integrity;
  return {
    damage: damage && HIDDEN_DAMAGE,
    ...only(integrity, 'isQuarantined', 'verdict', 'lacksSpaceToCatchUp', 'repairObstacle'),
    ...(fatalRequest && {
      fatalRequest: { position: fatalRequest.position, command: HIDDEN_DAMAGE, cause: 'fails' },
    }),
    lastRepair: lastRepair && { at: lastRepair.at, damage: HIDDEN_DAMAGE },
    ...only(integrity, 'lastScrubAt', 'scrubbedBytes', 'confirmedIndex', 'disputedIndex'),
  };
}

export const metrics: Metrics = (to, { integrity }) => {
  const { damage, disputedIndex, lastRepair, lastScrubAt, scrubbedBytes } = integrity.status();
  to.gauge('kvraft_damaged', 'Whether this server has damaged data that awaits repair.', damage !== '');
  to.gauge(
    'kvraft_state_disputed',
    'Whether another server has a different state, and no majority agrees.',
    disputedIndex !== null,
  );
  to.seconds(
    'kvraft_repair_timestamp_seconds',
    'Unix time of the last automatic repair, or 0 if there was none.',
    lastRepair?.at ?? null,
  );
  to.seconds(
    'kvraft_scrub_timestamp_seconds',
    'Unix time of the last complete scrub, or 0 if there was none since the start.',
    lastScrubAt,
  );
  to.counter('kvraft_scrub_bytes_total', 'Bytes that scrubs have verified.', scrubbedBytes);
};

type Status = ReplicationFields &
  IntegrityFields &
  SecureFields & { readonly places: readonly KnownAddress[] };

/** The threshold of the alert in deploy/alerts.yaml. */
const REPAIR_SHOWN_MS = 24 * 3_600_000;

/** Whether a server takes no part in replication, because it distrusts its log. */
export const isExcluded = ({ integrity }: IntegrityFields): boolean => excludes(integrity.verdict);

/** Whether a server's data directory is empty, an older copy, or that of a cluster which `kvraft recover` has replaced. */
export const hasLostData = (server: Status, { servers }: Facts): boolean =>
  isEmptied(server, servers) || isExcluded(server) || server.waiting.startsWith('to be rebuilt');

/** The next step for each obstacle to a repair, by a part of its text. */
const OBSTACLE_STEPS: readonly (readonly [RegExp, string])[] = [
  [/more disk space$/, 'add disk space'],
  [/^its disk space is unknown|^it was repaired/, 'check or replace its disk'],
  [
    /has no other server$/,
    'add the other servers to its configuration, or restore a backup if there are none',
  ],
  [
    /another cluster$|has been removed|is a clone/,
    'check its configuration, and stop it if it is no longer a member',
  ],
];

export const START_OTHERS = 'start the servers that are down, and fix the problems of the others';

export const stepForObstacle = (obstacle: string): string =>
  OBSTACLE_STEPS.find(([part]) => part.test(obstacle))?.[1] ?? START_OTHERS;

function stepForExcluded({ id, integrity }: Status, rebuild: string): string {
  if (integrity.verdict === 'cloned') return stepForClone(`server ${id}`);
  if (integrity.verdict === 'diverged')
    return `to keep its writes, see docs/recovery.md#a-server-has-diverged; to discard them, ${rebuild}`;
  const obstacle = integrity.repairObstacle;
  if (obstacle === '') return 'wait until it has copied the data of the other servers';
  return `it cannot rebuild itself yet: ${obstacle}; ${stepForObstacle(obstacle)}, or see docs/recovery.md#a-server-is-stale`;
}

const FATAL_MANUAL = 'see docs/recovery.md#a-request-crashes-the-servers';

function stepForFatal(
  stopped: readonly Status[],
  index: number,
  { running, optionsText }: Facts<Status>,
): string {
  // Unlike other commands, this one takes no client options.
  const [config = ''] = / --config (?:'(?:'\\''|[^'])*'|\S+)/.exec(optionsText) ?? [];
  const skip = `\`kvraft recover --skip-entry${config}\``;
  const former = running.flatMap(({ formerClusterIds = [] }) => formerClusterIds);
  if (stopped.every(({ clusterId }) => former.includes(clusterId)))
    return `the cluster was recovered without this request: finish with ${skip}`;
  const ahead = running.filter(
    ({ clusterId, lastApplied, integrity }) =>
      clusterId === stopped[0]?.clusterId && lastApplied >= index && !integrity.isQuarantined,
  );
  if (ahead.length === 0)
    return `to keep the request, restart a server with more memory or a fixed version; to continue without it, stop its client and run ${skip} on a server's machine; ${FATAL_MANUAL}`;
  const obstacle = stopped[0]?.integrity.repairObstacle ?? '';
  const delay = obstacle === '' ? '' : `; if this lasts (${obstacle}), ${stepForObstacle(obstacle)}`;
  return `${listed('server', idsOf(ahead))} applied it, so nothing is lost: wait until the data has been copied from there${delay}; ${FATAL_MANUAL}`;
}

export const problems = {
  'fatal-request': {
    severity: 'critical',
    rank: 30,
    meaning: 'Servers cannot apply a request without crashing, and refuse clients.',
    find: (facts) =>
      groupBy(facts.running, ({ integrity }) => [integrity.fatalRequest?.position ?? []].flat()).flatMap(
        ([position, servers]) => {
          const request = servers[0]?.integrity.fatalRequest;
          if (request === undefined) return [];
          return {
            servers: idsOf(servers),
            summary: `${listed('server', idsOf(servers))} ${fatalText(request)}`,
            nextStep: stepForFatal(servers, entryIndexOf(position), facts),
          };
        },
      ),
  },
  'different-clusters': {
    severity: 'critical',
    rank: 80,
    meaning: 'The servers belong to more than one cluster.',
    find: (facts) => {
      const members = facts.running.filter(
        (server) => server.clusterId !== '' && !hasLostData(server, facts),
      );
      const clusters = groupBy(members, ({ clusterId }) => [clusterId]);
      if (clusters.length < 2) return [];
      const parts = clusters.map(
        ([clusterId, servers]) => `cluster ${clusterId}: ${idsOf(servers).join(', ')}`,
      );
      return [
        {
          servers: idsOf(members),
          summary: `these servers belong to different clusters! ${parts.join('; ')}`,
          nextStep:
            'after `kvraft recover`, rebuild the old servers; otherwise stop the newer cluster now, and see docs/recovery.md',
        },
      ];
    },
  },
  'server-without-data': {
    severity: 'critical',
    rank: 90,
    meaning: 'The data directory of a server is empty, stale, diverged, cloned or from before a recovery.',
    find: perServer((server, facts) => {
      if (!hasLostData(server, facts)) return null;
      if (isOfSecureCluster(server) && server.clusterId === '')
        return {
          summary: 'has no data and cannot vote: its data directory is empty or was replaced',
          nextStep:
            'check that the right disk is mounted; it joins by itself once the others have a leader; if a majority is lost for good, run `sudo kvraft recover` on a survivor',
        };
      const rebuild = isOfSecureCluster(server)
        ? 'run `sudo kvraft install --rebuild` on its machine'
        : assignsVotes(server)
          ? 'run `kvraft settle` in its container or directory'
          : `restart it with \`kvraft server ${server.id} --rebuild\``;
      if (isExcluded(server)) {
        const summary = `does not vote or serve, and is waiting ${server.waiting}`;
        return { summary, nextStep: stepForExcluded(server, rebuild) };
      }
      return {
        summary:
          server.clusterId === ''
            ? 'has no data and cannot vote: its data directory is empty or was replaced'
            : `is waiting: ${server.waiting}`,
        nextStep:
          facts.leader === undefined
            ? `start the servers that have data; once they have a leader, ${rebuild}`
            : `${server.clusterId === '' ? 'check that the right disk is mounted; if the data is lost, ' : ''}${rebuild}`,
      };
    }),
  },
  'data-damaged': {
    severity: 'critical',
    rank: 100,
    meaning: 'A server has damaged data that awaits repair.',
    find: perServer((server) => {
      const { integrity } = server;
      if (integrity.damage === '' || isExcluded(server)) return null;
      const { damage, isQuarantined, repairObstacle, fatalRequest } = integrity;
      if (fatalRequest !== undefined) return null;
      const obstacle = repairObstacle === '' ? '' : `; it cannot repair itself yet: ${repairObstacle}`;
      return {
        summary: `is damaged${isQuarantined ? ' and refuses requests' : ''}: ${damage}${obstacle}`,
        nextStep:
          repairObstacle === ''
            ? 'wait until it has copied the data of the other servers, then check its disk'
            : `${stepForObstacle(repairObstacle)}; take a backup before you restart this one, because it may not start again`,
      };
    }),
  },
  'states-differ': {
    severity: 'critical',
    rank: 110,
    meaning: 'Two servers have different states at one index, and no majority agrees.',
    find: perServer(({ integrity }) => {
      const index = integrity.disputedIndex;
      if (index === null) return null;
      return {
        summary: `has a different state than another server at index ${index}, and no majority agrees`,
        nextStep: 'start the servers that are down, so that a majority can decide',
      };
    }),
  },
  'data-repaired': {
    severity: 'notice',
    rank: 500,
    meaning: 'A server has replaced its data with that of the others in the last 24 hours.',
    find: perServer(({ integrity }, { nowMs }) => {
      const repair = integrity.lastRepair;
      if (repair === null || nowMs - repair.at >= REPAIR_SHOWN_MS) return null;
      if (/^cannot apply log entry|--skip-entry/.test(repair.damage))
        return {
          summary: `replaced its data ${ageText(nowMs - repair.at)} ago, because of a request that it could not apply`,
          nextStep:
            'give it as much memory as the other servers; repairs.json in its data directory gives the cause, and you can delete the replaced-<n> directories there',
        };
      const wasStale = repair.damage.includes('is an older copy');
      return {
        summary: `replaced its ${wasStale ? 'stale' : 'damaged'} data ${ageText(nowMs - repair.at)} ago`,
        nextStep: `${wasStale ? 'unless it was restored from a copy, ' : ''}check its disk and memory; repairs.json in its data directory gives the cause, and you can delete the replaced-<n> directories there`,
      };
    }),
  },
} satisfies Problems<Status>;
