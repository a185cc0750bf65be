/** A Sentinel's part in the failover of two voters (docs/adr/0088-sentinels-as-witnesses.md). */
import {
  grantFor,
  type Grant,
  type WitnessReply,
  type WitnessReport,
} from '../../replication/replica/members/witnesses.ts';

/** Forgetting a grant costs the witness its id, so this is far more than the clusters that a Sentinel sees. */
const CLUSTERS_MAX = 1_024;

export interface WitnessState {
  readonly id: string;
  /** By cluster id. */
  readonly grants: readonly (readonly [string, Grant])[];
}

export interface WitnessStore {
  /** Null unless it is certain to have all grants of its id. */
  readonly saved: WitnessState | null;
  /** Returns whether the state is durable. */
  save(state: WitnessState): boolean;
}

export class Witness {
  readonly #newId: () => string;
  /** Null if the id ends with this process, and its memory therefore suffices. */
  #store: WitnessStore | null;
  #state: WitnessState;

  constructor(store: WitnessStore | null, newId: () => string) {
    this.#newId = newId;
    this.#store = store;
    this.#state = store?.saved ?? { id: newId(), grants: [] };
    this.#save(this.#state);
  }

  /** Reports to one server, and decides on its claim. `clusterId` is that of the server's last reply. */
  async visit(
    clusterId: string,
    ask: (report: WitnessReport) => Promise<WitnessReply>,
  ): Promise<WitnessReply> {
    const reply = await ask(this.#reportFor(clusterId));
    const hasNews = this.#decide(reply) || reply.clusterId !== clusterId;
    return hasNews ? ask(this.#reportFor(reply.clusterId)) : reply;
  }

  #reportFor(clusterId: string): WitnessReport {
    const { id, grants } = this.#state;
    return { id, clusterId, grant: grants.find(([each]) => each === clusterId)?.[1] ?? null };
  }

  /** Returns whether the state has changed. */
  #decide({ clusterId, claim }: WitnessReply): boolean {
    const { id, grant: last } = this.#reportFor(clusterId);
    const grant = claim && grantFor(last, claim);
    if (grant === null || grant.epoch === last?.epoch) return false;
    const others = this.#state.grants.filter(([each]) => each !== clusterId);
    const isFull = others.length >= CLUSTERS_MAX;
    this.#save(isFull ? { id: this.#newId(), grants: [] } : { id, grants: [...others, [clusterId, grant]] });
    return true;
  }

  /** The next process can find the id in the store even after a failed write, so this one must not use it any more. */
  #save(state: WitnessState): void {
    const isSaved = this.#store?.save(state) ?? true;
    if (!isSaved) this.#store = null;
    this.#state = isSaved ? state : { id: this.#newId(), grants: [] };
  }
}
