import { lookup } from 'node:dns/promises';
import { withoutMapping } from '../../base/loopback.ts';
import { serverOf } from '../../replication/raft/types.ts';
import { askLeader } from '../peers/admin-client.ts';
import type { Endpoint, Follower, ReplicaSet } from '../protocols/redis/cluster-view.ts';
import type { ListenerContext } from './listener-context.ts';

const addressesOf = (host: string): Promise<string[]> =>
  lookup(host, { all: true }).then(
    (found) => found.map(({ address }) => withoutMapping(address)),
    () => [],
  );

/** The members, as the Redis ports of `redis-server` see them. */
export class Members implements ReplicaSet {
  readonly #context: ListenerContext;
  #formerLeader: number | null = null;

  constructor(context: ListenerContext) {
    this.#context = context;
  }

  /** The leader, which `formerLeader` then remembers. */
  leader(): number | null {
    const leader = this.#context.replicator.leaderServer();
    this.#formerLeader = leader ?? this.#formerLeader;
    return leader;
  }

  isFormed(): boolean {
    const { directory } = this.#context;
    return directory.assignsVotes && directory.servers.length > 1;
  }

  hasOthers(): boolean {
    return this.#context.measured().replica.engine.members.length > 1;
  }

  replicasMin(): number {
    return this.#context.directory.replicasMin;
  }

  goodReplicas(): number {
    const { directory, own, measured } = this.#context;
    const { replica, transport } = measured();
    if (replica.engine.voters.members.length === 1) return 0;
    let count = 0;
    for (const { id } of directory.servers) if (id !== own.id && transport.connected(id)) count++;
    return count;
  }

  canLead(server: number): boolean {
    const isUnwilling = this.#context.directory.addresses.some(({ id, copy }) => id === server && copy);
    return !isUnwilling && this.#voters.includes(server);
  }

  formerLeader(): number | null {
    const { directory, own } = this.#context;
    const others = directory.servers.flatMap(({ id }) => (id === own.id ? [] : id));
    const preferred = [this.#formerLeader, ...this.#voters].find((id) => id !== null && others.includes(id));
    return preferred ?? others[0] ?? null;
  }

  leaderSilentMs(): number {
    return this.#context.measured().replica.leaderContact.silentMs;
  }

  followers(): Follower[] {
    const { own, measured } = this.#context;
    const { replica, transport } = measured();
    // A server that is being rebuilt has two incarnations; the newer one counts.
    const peers = new Map(replica.node.progress().map((peer) => [serverOf(peer.member), peer]));
    return [...peers]
      .filter(([id]) => id !== own.id && transport.connected(id))
      .map(([id, { member, matchIndex, state }]) => ({
        id,
        index: matchIndex,
        silentMs: replica.health.silentMsOf(member),
        needsSnapshot: state === 'snapshot',
      }));
  }

  isReceivingSnapshot(): boolean {
    return this.#context.measured().replica.isReceivingSnapshot;
  }

  commitIndex(): number {
    return this.#context.measured().replica.node.commitIndex;
  }

  async countCopies(index: number, count: number, waitMs: number): Promise<number> {
    const { admin, own } = this.#context;
    const request = { ask: 'count-copies', index, count, waitMs };
    const response = await admin.ask(this.leader() ?? own.id, request).catch(() => null);
    return (response as { copies?: number } | null)?.copies ?? 0;
  }

  async transfer(server: number): Promise<void> {
    const { admin, own } = this.#context;
    await askLeader({ kind: 'transfer', server }, [(message) => admin.ask(own.id, message)]);
  }

  async memberAt({ host, port }: Endpoint): Promise<number | null> {
    const servers = this.#context.directory.servers.filter(({ listeners }) =>
      listeners.some((each) => each.protocol === 'redis' && each.port === port),
    );
    const named = servers.find(({ hostname }) => hostname === host);
    if (servers.length === 0 || named !== undefined) return named?.id ?? null;
    const [wanted = [], ...known] = await Promise.all(
      [host, ...servers.map(({ hostname }) => hostname)].map(addressesOf),
    );
    return servers.find((_, at) => known[at]?.some((address) => wanted.includes(address)))?.id ?? null;
  }

  get #voters(): number[] {
    return this.#context.measured().replica.engine.voters.members.map(serverOf);
  }
}
