/** Knows every write, and judges what the servers do with it. It reads states and disks, and never asks the joiner. */
import { SimFailure } from '#dist/verification/sim/failure.js';
import type { Container, Deployment } from './container.ts';
import type { Server } from './server.ts';

export interface Write {
  readonly id: number;
  readonly deployment: Deployment;
  /** The cluster that has received it, or empty for Redis. */
  readonly clusterId: string;
  readonly sentMs: number;
  isAcknowledged: boolean;
  /** True once a command, the loss of its last copy, or the report of a cache has given it up. */
  isForfeited: boolean;
  /** Whether an operator has deleted one of its copies. */
  isWiped: boolean;
  /** Whether a member has had it, and returned from an older copy. It can then elect a leader that overwrites the other logs. */
  isRolledBack: boolean;
}

/** The state that a server has had. */
interface Sighting {
  readonly container: Container;
  readonly clusterId: string;
  readonly replaces: readonly string[];
  readonly writes: ReadonlySet<number>;
  readonly index: number;
  readonly atMs: number;
}

/** A proof from a server's own cluster can be this old when the server acts on it. */
const PROOF_MS_MAX = 5_000;

const lineageOf = ({ clusterId, formerClusterIds }: Server): string[] => [clusterId, ...formerClusterIds];

export class Ledger {
  readonly writes: Write[] = [];
  /** The containers whose data an operator or the rule for caches has released. */
  readonly released = new Set<Container>();
  readonly #containers: () => readonly Container[];
  readonly #nowMs: () => number;
  readonly #sightings: Sighting[] = [];
  /** The last state of each volume. It has no writes if the server can have forgotten that they are committed. */
  readonly #states = new Map<Container, Sighting>();
  /** The clusters of caches that have reported a loss. */
  readonly #reported = new Set<string>();

  constructor(containers: () => readonly Container[], nowMs: () => number) {
    this.#containers = containers;
    this.#nowMs = nowMs;
  }

  add(deployment: Deployment, clusterId: string): Write {
    const flags = { isAcknowledged: false, isForfeited: false, isWiped: false, isRolledBack: false };
    const write = { id: this.writes.length, deployment, clusterId, sentMs: this.#nowMs(), ...flags };
    this.writes.push(write);
    return write;
  }

  /** The writes in a server's state. */
  stateOf({ parts }: Server): Set<number> {
    return new Set(this.writes.flatMap(({ id }) => (parts.machine.get(`${id}`) === undefined ? [] : id)));
  }

  /** The writes in the state or the log of a volume. */
  dataOf(container: Container): Set<number> {
    const data = container.dataDirectory;
    const vfs = container.disk.peek();
    const found = new Set<number>();
    if (data === null) return found;
    for (const path of [`${data}/log`, `${data}/state`])
      for (const name of vfs.exists(path) ? vfs.list(path) : []) {
        const text = Buffer.from(vfs.readFile(`${path}/${name}`)).toString('latin1');
        for (const [, id] of text.matchAll(/<write (\d+)>/g)) found.add(Number(id));
      }
    return found;
  }

  /** Also those in Redis's files, unless the server has loaded or dismissed them. */
  heldBy(container: Container): Set<number> {
    return new Set([...this.dataOf(container), ...(container.changedDump?.writes ?? [])]);
  }

  /** Throws if a state has lost an acknowledged write. */
  observe(container: Container): void {
    const { server } = container;
    if (server === null || server.isStopped || container.volume.has('loading')) return;
    const { index } = server.parts.store.position;
    // It is replaying its log.
    if (index < (this.#states.get(container)?.index ?? 0)) return;
    const writes = this.stateOf(server);
    const { clusterId } = server;
    const lost = [...(this.#states.get(container)?.writes ?? [])].find((id) => !writes.has(id));
    if (lost !== undefined) throw new SimFailure(`the state of ${container.name} has lost write ${lost}`);
    const foreign = [...writes].find((id) => this.writes[id]!.deployment !== container.deployment);
    if (foreign !== undefined)
      throw new SimFailure(`${container.name} has write ${foreign} of another deployment`);
    const sighting = {
      container,
      clusterId,
      replaces: lineageOf(server).slice(1),
      writes,
      index,
      atMs: this.#nowMs(),
    };
    this.#states.set(container, sighting);
    this.#sightings.push(sighting);
  }

  onCrash(container: Container): void {
    const state = this.#states.get(container);
    if (state !== undefined) this.#states.set(container, { ...state, writes: new Set(), index: 0 });
  }

  /** Runs an operator's change of a stopped container's volume. It destroys a write only with the last copy. */
  changeVolume(container: Container, change: () => void, kind: 'wipe' | 'restore' | 'files'): void {
    const before = this.heldBy(container);
    change();
    const after = this.heldBy(container);
    for (const id of before) {
      if (after.has(id)) continue;
      this.writes[id]!.isWiped = true;
      this.writes[id]!.isRolledBack ||= kind === 'restore';
    }
    if (kind !== 'files') {
      this.#states.delete(container);
      this.released.delete(container);
    }
    this.forfeitDestroyed();
  }

  /** Its volume no longer counts as a copy. */
  onScaledAway(container: Container): void {
    for (const id of this.heldBy(container)) this.writes[id]!.isWiped = true;
    this.forfeitDestroyed();
  }

  /** Call this after a power loss too, because the last copy may not have been durable. */
  forfeitDestroyed(): void {
    const open = this.writes.filter(({ isWiped, isForfeited }) => isWiped && !isForfeited);
    if (open.length === 0) return;
    const deployed = this.#containers().filter((each) => each.deployment.containers.includes(each));
    const held = deployed.map((each) => this.heldBy(each));
    for (const write of open) write.isForfeited = !held.some((each) => each.has(write.id));
  }

  forfeit(ids: Iterable<number>): void {
    for (const id of ids) this.writes[id]!.isForfeited = true;
  }

  /** A recovery gives up the earlier writes of its cluster that the survivor lacks. */
  onRecovery(container: Container, server: Server): void {
    const [lineage, kept] = [lineageOf(server), this.dataOf(container)];
    for (const write of this.writes)
      write.isForfeited ||=
        !kept.has(write.id) &&
        (lineage.includes(write.clusterId) || (write.clusterId === '' && this.#wasIn(lineage, write)));
  }

  /** `kvraft settle --keep files` gives up the writes that a cluster has had so far, but no later ones. */
  onLoadEnded(clusterId: string): void {
    for (const write of this.writes)
      write.isForfeited ||= write.clusterId === clusterId || this.#wasIn([clusterId], write);
  }

  onCacheReport(container: Container, server: Server, givesUp: boolean): void {
    if (!container.deployment.settings.isCache) return;
    for (const id of lineageOf(server).slice(givesUp ? 0 : 1)) this.#reported.add(id);
    if (givesUp) this.released.add(container);
  }

  /** Throws unless the rule allows a server to give up its data. */
  onGiveUp(container: Container): void {
    const own = this.#states.get(container);
    const held = this.dataOf(container);
    this.#states.delete(container);
    if (this.released.has(container)) return this.forfeit(held);
    for (const other of this.#containers()) if (other !== container) this.observe(other);
    const target = container.volume.member.invitation?.clusterId ?? own?.clusterId;
    const isProof = ({ container: other, clusterId, replaces, atMs }: Sighting): boolean =>
      other !== container &&
      (own === undefined ||
        replaces.includes(own.clusterId) ||
        (clusterId === own.clusterId && clusterId === target && this.#nowMs() - atMs <= PROOF_MS_MAX));
    const proofs = this.#sightings.filter(isProof);
    const copiesMin = own?.clusterId === target ? this.#quorumWith(container, own?.clusterId) : 1;
    for (const id of held) {
      const { isAcknowledged, isRolledBack } = this.writes[id]!;
      if (!isAcknowledged || (isRolledBack && own?.writes.has(id) !== true)) continue;
      const holders = new Set(proofs.flatMap((each) => (each.writes.has(id) ? each.container : [])));
      if (holders.size < copiesMin)
        throw new SimFailure(`${container.name} has given up write ${id} without proof`);
    }
  }

  /** The acknowledged writes that a deployment still has to serve. */
  owedBy(deployment: Deployment): Write[] {
    for (const container of deployment.containers) this.observe(container);
    // An operator can have wiped the other copies between a proof and its use.
    this.forfeitDestroyed();
    const isCommitted = (id: number): boolean =>
      deployment.containers.some((each) => this.#states.get(each)?.writes.has(id));
    return this.writes.filter(
      ({ id, clusterId, isAcknowledged, isForfeited, isRolledBack, ...write }) =>
        write.deployment === deployment &&
        isAcknowledged &&
        !isForfeited &&
        !this.#reported.has(clusterId) &&
        (!isRolledBack || isCommitted(id)),
    );
  }

  /** The size of a quorum if every leader of the cluster counts this server as a voter, and otherwise 1. */
  #quorumWith({ server: own }: Container, clusterId: string | undefined): number {
    const leaders = this.#containers().flatMap(({ server }) =>
      server?.isOpen === true && server.clusterId === clusterId && server.parts.replica.isLeader
        ? server
        : [],
    );
    const sizes = leaders.map(({ parts }) => {
      const { voters } = parts.replica.engine.status();
      const isVoter =
        own !== null &&
        voters.includes(own.serverId) &&
        parts.replica.engine.members.includes(own.parts.replica.node.id);
      return isVoter ? Math.floor(voters.length / 2) + 1 : 1;
    });
    return sizes.length === 0 ? 1 : Math.min(...sizes);
  }

  #wasIn(lineage: readonly string[], { id }: Write): boolean {
    return this.#sightings.some(({ clusterId, writes }) => lineage.includes(clusterId) && writes.has(id));
  }
}
