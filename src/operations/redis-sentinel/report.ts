/** What a server says about itself in INFO. */
import type { Endpoint } from '../../server/protocols/redis/cluster-view.ts';

export interface Report {
  /** Identifies the process, which can have several addresses. */
  readonly runId: string;
  /** The id of its kvraft cluster. Empty for Redis, whose replication id changes at each failover. */
  readonly cluster: string;
  /** What it shares with the other servers of its cluster: that id, or the current and the previous replication id of Redis. */
  readonly ids: readonly string[];
  /** The ids of the kvraft clusters that its own has replaced, by a recovery or a load. */
  readonly formerIds: readonly string[];
  /** Whether its kvraft cluster has other members, even if those are down. */
  readonly hasOthers: boolean;
  readonly isMaster: boolean;
  /** The master that a replica names. */
  readonly master: Endpoint | null;
  readonly isLinkUp: boolean;
  readonly replicas: readonly Endpoint[];
  readonly priority: number;
  readonly offset: number;
  /** False if it asks not to be listed to clients. */
  readonly isAnnounced: boolean;
}

function endpointOf(host = '', port = ''): Endpoint[] {
  const isValid = /^[\w.:%-]+$/.test(host) && /^[1-9]\d*$/.test(port) && Number(port) < 2 ** 16;
  return isValid ? [{ host, port: Number(port) }] : [];
}

/** `info` has the sections Server and Replication. Returns null if it is not from a master or a replica. */
export function parseReport(info: string): Report | null {
  const fields = new Map(Array.from(info.matchAll(/^(\w+):(.*)$/gm), ([, name, value]) => [name, value]));
  const role = fields.get('role');
  if (role !== 'master' && role !== 'slave') return null;
  // A server that has had no leader since its start reports its configured role, for the probes of StatefulSets.
  const hasQuorum = !fields.has('kvraft_awaits_quorum');
  // Redis reports zeros for an id that it does not have.
  const idsIn = (name: string): string[] => fields.get(name)?.match(/(?!0+\b)\b\w{40}\b/g) ?? [];
  return {
    runId: fields.get('run_id') ?? '',
    cluster: fields.get('server_name') === 'kvraft' ? (fields.get('master_replid') ?? '') : '',
    ids: [...idsIn('master_replid'), ...idsIn('master_replid2')],
    formerIds: idsIn('kvraft_former_replids'),
    hasOthers: fields.has('kvraft_members'),
    isMaster: role === 'master' && hasQuorum,
    master: endpointOf(fields.get('master_host'), fields.get('master_port'))[0] ?? null,
    isLinkUp: fields.get('master_link_status') === 'up' && hasQuorum,
    replicas: [...info.matchAll(/^slave\d+:ip=([^,]*),port=(\d+)/gm)].flatMap(([, host, port]) =>
      endpointOf(host, port),
    ),
    priority: Number(fields.get('slave_priority') ?? 100),
    offset: Number(fields.get('slave_repl_offset') ?? fields.get('master_repl_offset') ?? 0),
    isAnnounced: fields.get('replica_announced') !== '0',
  };
}
