/** What docs/adr/0083-replicaof-joins-a-cluster.md guarantees for acknowledged writes. The limits are its numbers, not those of the code. */
import { contains, isQuorum, type Entry, type RaftNode } from './abstract-raft.ts';
import { PRIMARY, type Container } from './container.ts';

const DELAY_MS = 1_500;
const CLAIMABLE_MS = 600_000;
/** Five attempts at contact. */
const CLAIMED_WITHIN_MS = 1_000;

export class Violation extends Error {}

/** A cluster that the first server has founded after it had lost its volume. */
interface Rival {
  readonly clusterId: string;
  readonly foundedMs: number;
  /** The run that has founded it. */
  readonly run: unknown;
  /** Since when a member that has met its cluster at the first server's address has been able to reach it, or null. */
  reachableMs: number | null;
}

export class Guarantees {
  /** The condition of the guarantees that the run has broken, or null. */
  exemption: string | null = null;
  acknowledgedCount = 0;
  windowCount = 0;
  readonly #containers: readonly Container[];
  readonly #replicasMin: number;
  /** The first cluster, or the one that has recovered it. */
  #clusterId = '';
  /** Its last acknowledged write. */
  #latest: Entry | null = null;
  readonly #acknowledged: Entry[] = [];
  readonly #archives: Entry[] = [];
  #rival: Rival | null = null;
  /** The log with which the last recovery began. */
  #recovered: Entry | null = null;
  /** The only member that is left of two, until it has recovered. */
  #survivor: Container | null = null;

  constructor(containers: readonly Container[], replicasMin: number) {
    this.#containers = containers;
    this.#replicasMin = replicasMin;
  }

  #membersAmong(containers: readonly Container[]): Container[] {
    return containers.filter(({ volume }) => volume?.node.clusterId === this.#clusterId);
  }

  #isInRival({ volume }: Container): boolean {
    return volume !== null && volume.stage !== 'waiting' && volume.node.clusterId !== this.#clusterId;
  }

  /** Whether these containers have a quorum of the committed configuration, and of every later one that a log has. */
  hasQuorum(containers: readonly Container[]): boolean {
    const all = this.#membersAmong(this.#containers).map(({ node }) => node);
    const [committed] = all.map((node) => node.committed).sort((a, b) => b.index - a.index);
    const ids = this.#membersAmong(containers).map(({ node }) => node.id);
    const entries = all.flatMap(({ log }) => {
      const later: Entry[] = [];
      for (
        let entry: Entry | null = log;
        entry !== null && entry.index >= (committed?.index ?? 0);
        entry = entry.previous
      )
        later.push(entry);
      return later;
    });
    return entries.every(({ state }) => isQuorum(state, (id) => ids.includes(id)));
  }

  /** The member that can recover alone after the loss of this container's volume, if there is one. */
  survivorOf(lost: Container, remaining: readonly Container[]): Container | undefined {
    const members = this.#membersAmong([lost, ...remaining]);
    const ids = String(members.map(({ node }) => node.id).sort());
    const agrees = ({ volume, node }: Container): boolean =>
      volume?.stage === 'member' && String([...node.log.state.members].sort()) === ids;
    const [first, survivor] = members;
    if (first !== lost || survivor === undefined || members.length > 2 || !members.every(agrees))
      return undefined;
    const hasVote = lost.node.log.state.voters.length === 2 && survivor.node.log.state.voters.length === 2;
    return lost.name === PRIMARY || (survivor.name === PRIMARY && hasVote) ? survivor : undefined;
  }

  /** Call this before the volume is lost. `remaining` are the other containers that will run in the end. */
  onLoss(lost: Container, remaining: readonly Container[]): void {
    if (lost.name === PRIMARY && this.#containers.some((each) => each !== lost && this.#isInRival(each)))
      this.exemption ??=
        'the first server has lost its volume again while a second cluster had other members';
    if (this.#survivor !== null ? remaining.includes(this.#survivor) : this.hasQuorum(remaining)) return;
    this.#survivor = this.survivorOf(lost, remaining) ?? null;
    if (this.#survivor === null)
      return void (this.exemption ??= 'a majority of the voters has lost its data');
    const { log, id } = this.#survivor.node;
    if (!lost.node.committed.state.voters.includes(id))
      this.#latest = this.#acknowledged.findLast((entry) => contains(log, entry)) ?? null;
  }

  onFounded({ node, run }: Container): void {
    if (this.#clusterId !== '')
      this.#rival = { clusterId: node.clusterId, foundedMs: run?.opensMs ?? 0, run, reachableMs: null };
    else this.#clusterId = node.clusterId;
    if (node.log.state.hasKeys) this.onAcknowledged(node, node.log, 0);
  }

  onRecovered(container: Container, former: RaftNode): void {
    if (former.clusterId !== this.#clusterId) return;
    const [latest] = this.#membersAmong(this.#containers)
      .map(({ node }) => node.log)
      .sort((a, b) => b.term - a.term || b.index - a.index);
    const isUnaware = (latest?.state.members ?? []).some((id) => !former.log.state.members.includes(id));
    if (isUnaware) this.exemption ??= 'a survivor has missed the growth of its cluster';
    this.#clusterId = container.node.clusterId;
    this.#recovered = former.log;
    this.#survivor = null;
  }

  onDiscarded({ name }: Container, { log }: RaftNode, isArchived: boolean): void {
    if (isArchived) return void this.#archives.push(log);
    const write = this.#acknowledged.findLast((entry) => contains(log, entry));
    const copies = [...this.#archives, ...this.#containers.flatMap(({ volume }) => volume?.node.log ?? [])];
    if (write !== undefined && !copies.some((copy) => contains(copy, write)))
      throw new Violation(`${name} has deleted the only copy of an acknowledged write`);
  }

  /** `reachesPrimary` returns whether a container can contact the first server now. */
  observe(nowMs: number, reachesPrimary: (container: Container) => boolean): void {
    const rival = this.#rival;
    if (rival === null) return;
    const isReachable = this.#membersAmong(this.#containers).some(
      (each) => each.volume?.stage === 'member' && each.volume.met !== null && reachesPrimary(each),
    );
    rival.reachableMs = isReachable ? (rival.reachableMs ?? nowMs) : null;
    const first = this.#containers[0] as Container;
    if (
      this.#isInRival(first) &&
      first.node.committed.state.hasKeys &&
      nowMs - rival.foundedMs > CLAIMABLE_MS
    )
      this.exemption ??= 'no member has reached the first server for ten minutes';
  }

  onAcknowledged({ clusterId }: RaftNode, write: Entry, nowMs: number): void {
    this.#acknowledged.push(write);
    // The client of the other member can get its reply after the survivor has recovered.
    const isRecovered = this.#recovered !== null && contains(this.#recovered, write);
    if (this.exemption !== null || isRecovered) return;
    if (clusterId !== this.#clusterId) return this.#checkWindow(clusterId, write, nowMs);
    this.acknowledgedCount++;
    if (this.#latest !== null && contains(this.#latest, write)) return;
    if (this.#latest !== null && !contains(write, this.#latest))
      throw new Violation(`${clusterId} has lost an acknowledged write`);
    this.#latest = write;
  }

  #checkWindow(clusterId: string, { state }: Entry, nowMs: number): void {
    const fail = (when: string): never => {
      throw new Violation(`a second cluster, ${clusterId}, has acknowledged a write ${when}`);
    };
    const rival = this.#rival;
    if (rival === null) return fail('although the first server has kept its volume');
    // The members of such a cluster have all started empty.
    if (state.members.length <= this.#replicasMin) fail('despite min-replicas-to-write');
    if (
      nowMs - rival.foundedMs < DELAY_MS &&
      this.#containers[0]?.run === rival.run &&
      rival.clusterId === clusterId
    )
      fail('during the delay');
    const isFirst = this.#containers[0]?.volume?.node.clusterId === clusterId;
    if (isFirst && nowMs - (rival.reachableMs ?? nowMs) > CLAIMED_WITHIN_MS)
      fail('although a member could reach the first server');
    this.windowCount++;
  }

  /** Returns what keeps these containers from being one working cluster with all data, or null. */
  obstacle(containers: readonly Container[]): string | null {
    for (const { name, isOpen, volume } of containers) {
      if (!isOpen || volume === null) return `${name} is not running`;
      const { stage, node } = volume;
      if (node.clusterId !== this.#clusterId || stage === 'joining')
        return `${name} is ${stage} in ${node.clusterId}`;
      if (node.leader === null) return `${name} has no leader`;
      if (this.#latest !== null && !contains(node.committed, this.#latest))
        return `${name} lacks an acknowledged write`;
    }
    return null;
  }
}
