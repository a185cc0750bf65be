/**
 * What a Sentinel replies about its masters. The topology comes from a server's own cluster (`commands/sentinel.ts`), or from the probes
 * of a Sentinel process (`operations/redis-sentinel/`).
 */
import { map, NULL_ARRAY, status, type Reply } from '../../../../api/redis/reply.ts';
import type { Endpoint, Fields } from '../cluster-view.ts';
import type { Later } from '../commands/session.ts';
import { error } from '../wire/resp-replies.ts';
import { nameOf } from './addresses.ts';

/** A master, a replica or another Sentinel. */
export interface Instance {
  /** As the client gets it. */
  readonly endpoint: Endpoint;
  readonly runId: string;
  readonly isDown: boolean;
  /** The time since it last responded. */
  readonly silentMs: number;
  /** The fields that only one source of the topology has. */
  readonly details?: Fields;
}

export interface Server extends Instance {
  readonly reportsMaster: boolean;
}

export interface Replica extends Server {
  readonly master: Endpoint;
  readonly isLinkUp: boolean;
  readonly priority: number;
  readonly offset: number;
  /** False if it asks not to be listed. */
  readonly isAnnounced: boolean;
}

/** The servers under one master name, as one client sees them. */
export interface Topology {
  readonly name: string;
  readonly downAfterMs: number;
  /** Whether the group has had no master for too long. */
  readonly isDown: boolean;
  /** True if the master's address belongs to another service, to which no client must be sent. */
  readonly isForeign: boolean;
  /** Why clients have no master, or would have none after a failure. Otherwise an empty string. */
  readonly problem: string;
  master(): Server;
  replicas(): readonly Replica[];
  /** The other Sentinels. */
  sentinels(): readonly Instance[];
}

/** What a reply depends on. */
export type Subject = 'master' | 'replicas' | 'quorum';

/** A Sentinel, as one client sees it. */
export interface SentinelView {
  readonly id: string;
  readonly topologies: readonly Topology[];
  /** The reply to SENTINEL PENDING-SCRIPTS. */
  readonly scripts: readonly Reply[];
  /** Calls `reply` once the source knows enough about the subject. */
  whenKnown(subject: Subject, topologies: readonly Topology[], reply: () => Reply): Reply | Later;
}

export const NO_SUCH_MASTER = error('ERR No such master with that name');

function describe(
  { downAfterMs }: Topology,
  [role, name]: readonly [role: string, name: string],
  { endpoint, runId, isDown, silentMs, details }: Instance,
  more: Fields = {},
): Reply {
  const fields = {
    ...{ name, ip: endpoint.host, port: endpoint.port, runid: runId },
    flags: isDown ? `s_down,${role},disconnected` : role,
    ...{ 'last-ok-ping-reply': silentMs, 'last-ping-reply': silentMs },
    ...{ 'down-after-milliseconds': downAfterMs, ...more, ...details },
  };
  return map(Object.entries(fields).flat().map(String));
}

const roleOf = ({ reportsMaster }: Server): Fields => ({
  'role-reported': reportsMaster ? 'master' : 'slave',
});

function describeMaster(topology: Topology): Reply {
  const master = topology.master();
  return describe(topology, ['master', topology.name], master, {
    ...roleOf(master),
    ...{ 'num-slaves': topology.replicas().length, 'num-other-sentinels': topology.sentinels().length },
  });
}

const describeReplica = (topology: Topology, replica: Replica): Reply =>
  describe(topology, ['slave', nameOf(replica.endpoint)], replica, {
    ...roleOf(replica),
    'master-link-status': replica.isLinkUp && !replica.isDown ? 'ok' : 'err',
    ...{ 'master-host': replica.master.host, 'master-port': replica.master.port },
    ...{ 'slave-priority': replica.priority, 'slave-repl-offset': replica.offset, 'replica-announced': 1 },
  });

const describeReplicas = (topology: Topology): Reply =>
  topology.replicas().flatMap((replica) => (replica.isAnnounced ? [describeReplica(topology, replica)] : []));

const describeSentinels = (topology: Topology): Reply =>
  topology.sentinels().map((sentinel) => describe(topology, ['sentinel', sentinel.runId], sentinel));

function checkQuorum(topology: Topology): Reply {
  const { problem } = topology;
  const usable = `${1 + topology.sentinels().filter(({ isDown }) => !isDown).length} usable Sentinels`;
  return problem === ''
    ? status(`OK ${usable}. Quorum and failover authorization can be reached`)
    : error(`NOQUORUM ${usable}. ${problem}`);
}

function masterAddress(topology: Topology): Reply {
  const { host, port } = topology.master().endpoint;
  return topology.isForeign ? NULL_ARRAY : [host, String(port)];
}

type Subcommand = (view: SentinelView, args: readonly string[]) => Reply | Later;

/** A subcommand whose argument is a master name. */
const ofMaster =
  (
    subject: Subject | null,
    reply: (topology: Topology) => Reply,
    unknown: Reply = NO_SUCH_MASTER,
  ): Subcommand =>
  (view, args) => {
    const topology = view.topologies.find(({ name }) => name === args[2]);
    if (topology === undefined) return unknown;
    return subject === null ? reply(topology) : view.whenKnown(subject, [topology], () => reply(topology));
  };

const masters: Subcommand = (view) => {
  const { topologies } = view;
  return view.whenKnown('master', topologies, () => topologies.map(describeMaster));
};

const SUBCOMMANDS = {
  'sentinel|get-master-addr-by-name': ofMaster('master', masterAddress, NULL_ARRAY),
  'sentinel|get-primary-addr-by-name': ofMaster('master', masterAddress, NULL_ARRAY),
  'sentinel|masters': masters,
  'sentinel|primaries': masters,
  'sentinel|master': ofMaster('master', describeMaster),
  'sentinel|primary': ofMaster('master', describeMaster),
  'sentinel|replicas': ofMaster('replicas', describeReplicas),
  'sentinel|slaves': ofMaster('replicas', describeReplicas),
  'sentinel|sentinels': ofMaster(null, describeSentinels),
  'sentinel|ckquorum': ofMaster('quorum', checkQuorum),
  'sentinel|myid': ({ id }) => id,
  'sentinel|pending-scripts': ({ scripts }) => scripts,
} satisfies Record<string, Subcommand>;

/** The handlers of the subcommands of SENTINEL that change nothing. */
export function topologyHandlers<Client>(viewOf: (client: Client) => SentinelView) {
  type Handler = (client: Client, args: readonly string[]) => Reply | Later;
  const handlers = Object.entries<Subcommand>(SUBCOMMANDS).map(([name, run]): [string, Handler] => [
    name,
    (client, args) => run(viewOf(client), args),
  ]);
  return Object.fromEntries(handlers) as Record<keyof typeof SUBCOMMANDS, Handler>;
}

/** The Sentinel section of INFO. */
export function sentinelSection({ topologies, scripts }: SentinelView, runningScripts = 0): Fields {
  const lineOf = (topology: Topology): string =>
    `name=${topology.name},status=${topology.isDown ? 'sdown' : 'ok'},address=${nameOf(topology.master().endpoint)},` +
    `slaves=${topology.replicas().length},sentinels=${topology.sentinels().length + 1}`;
  return {
    ...{ sentinel_masters: topologies.length, sentinel_tilt: 0, sentinel_tilt_since_seconds: -1 },
    ...{ sentinel_total_tilt: 0, sentinel_running_scripts: runningScripts },
    ...{ sentinel_scripts_queue_length: scripts.length, sentinel_simulate_failure_flags: 0 },
    ...Object.fromEntries(topologies.map((topology, at) => [`master${at}`, lineOf(topology)])),
  };
}
