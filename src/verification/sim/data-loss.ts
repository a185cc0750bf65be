import type { Prng } from '../../base/prng.ts';
import { namespaces } from '../../storage/store/store.ts';
import { readLog } from '../../storage/wal/recovery.ts';
import type { ConfState } from '../../replication/raft/types.ts';
import type { VulnerableCluster } from './membership-faults.ts';
import type { SimServer } from './sim-server.ts';
import type { WorldOptions } from './world-options.ts';

/** The key under which the replica stores the membership records from the log. */
const MEMBERSHIP_KEY = `${namespaces.replica}membership`;
const LOG_DIRECTORY = 'data/log';

/** A cluster that can restart or rebuild servers after data loss. */
interface RecoveringCluster extends VulnerableCluster {
  /** The configurations that are in use or may come into use. */
  confs(): readonly ConfState[];
  startAfter(server: SimServer, delayMs: number): void;
  rebuildAfter(server: SimServer, delayMs: number): void;
}

/** Destroys durable data, on so few servers that every quorum still has all of it. */
export class DataLoss {
  readonly #cluster: RecoveringCluster;
  readonly #prng: Prng;
  readonly #world: WorldOptions;

  constructor(cluster: RecoveringCluster, prng: Prng, world: WorldOptions) {
    this.#cluster = cluster;
    this.#prng = prng;
    this.#world = world;
  }

  /** Empties a server's data directory. The server restarts with it and is rebuilt later. */
  wipe(server: SimServer): string | null {
    if (!this.#mayTake(server) || !this.#isKnown(server) || this.#mayFound(server)) return null;
    server.wipe();
    this.#cluster.startAfter(server, this.#delayMs());
    this.#cluster.rebuildAfter(server, this.#delayMs() * 3);
    return `of ${server.id}`;
  }

  /** Corrupts one byte in the durable part of a server's log, either while it runs or after killing it. */
  damage(server: SimServer): string | null {
    if (!this.#mayTake(server) || !this.#isFounded(server)) return null;
    if (this.#prng.chance(0.7)) {
      server.crash();
      server.disk.writeBack();
    }
    const target = this.#byteToDamage(server);
    if (target !== null) {
      server.isDamaged = true;
      const mask = 1 + this.#prng.below(255);
      server.disk.damage(target.path, target.offset, (byte) => byte ^ mask);
    }
    this.#cluster.startAfter(server, this.#delayMs());
    return target === null ? null : `of ${server.id}: ${target.path} at ${target.offset}`;
  }

  #delayMs(): number {
    return this.#prng.float() * this.#world.faultLengthMsMax;
  }

  /** Whether the cluster can also lose this server, in every configuration that it may reach. */
  #mayTake(server: SimServer): boolean {
    if (!server.isIntact) return false;
    return this.#cluster.survives(this.#cluster.confs(), (each) => each === server || !each.isIntact);
  }

  /**
   * Whether this server and the currently empty ones could bootstrap a second cluster. That is possible if
   * new servers do not wait for all others, and hear from none of them (including removed ones) while they
   * wait.
   */
  #mayFound(server: SimServer): boolean {
    const servers = this.#cluster.servers.filter(({ isOutside }) => !isOutside);
    const empty = servers.filter((each) => each.isWiped || each === server);
    return this.#world.replica.foundingWaitMs !== Infinity && empty.length * 2 > servers.length;
  }

  /**
   * Whether another server knows the cluster ID, so that this one can be rebuilt. Until then, bootstrap may need every
   * server.
   */
  #isFounded(server: SimServer): boolean {
    const others = this.#cluster.servers.filter((other) => other !== server && other.isIntact);
    return others.some(({ open }) => (open?.replica.status().clusterId ?? '') !== '');
  }

  /** Whether all other servers have applied the record that binds this server to its data directory. */
  #isKnown(server: SimServer): boolean {
    const others = this.#cluster.servers.filter((other) => other !== server && other.isIntact);
    return others.every((other) => knowsDirectoryOf(other, server));
  }

  #byteToDamage({ disk }: SimServer): { path: string; offset: number } | null {
    if (!disk.image().has(`${LOG_DIRECTORY}/hard-state`)) return null;
    // A power loss could still undo the record of how much of the log is durable, making the damage look like
    // a torn tail.
    if (disk.unsyncedSectors().some(({ path }) => path.startsWith(LOG_DIRECTORY))) return null;
    const { segments, knownDurable } = readLog(disk.peek(), LOG_DIRECTORY);
    const whole = segments.filter(({ header }) => header.sequence <= knownDurable.segment);
    const segment = whole[this.#prng.below(Math.max(1, whole.length))];
    if (segment === undefined) return null;
    const end = segment.header.sequence === knownDurable.segment ? knownDurable.offset : segment.end;
    return { path: segment.path, offset: this.#prng.below(end) };
  }
}

/** Whether the first server is running and has applied the record that binds the second to its data directory. */
export function knowsDirectoryOf({ open }: SimServer, { member }: SimServer): boolean {
  const bytes = open?.store.get(MEMBERSHIP_KEY);
  return bytes !== undefined && Buffer.from(bytes).includes(`"${member}":`);
}
