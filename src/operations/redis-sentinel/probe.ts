/** Asks the server at one address for its role, again and again. */
import { nodeClock } from '../../base/node-clock.ts';
import type { WitnessReply } from '../../replication/replica/members/witnesses.ts';
import type { Endpoint } from '../../server/protocols/redis/cluster-view.ts';
import { WITNESS_HOST } from '../../server/protocols/redis/replication.ts';
import { failureOf, type Failure } from '../redis-server/outgoing.ts';
import type { Link } from './link.ts';
import { parseReport, type Report } from './report.ts';
import type { Witness } from './witness.ts';

/** A refusal lasts, and counts as an error on the server. */
const REFUSED_EVERY_MS = 2_000;

/** Times are monotonic. */
export class Probe {
  /** Its host is an IP address. */
  readonly endpoint: Endpoint;
  readonly link: Link;
  /** Null if the last request has failed. */
  report: Report | null = null;
  /** The last report, even if the server has failed since. */
  lastReport: Report | null = null;
  /** Why the last request has failed, or null. */
  failure: Failure | null = null;
  /** The time of the last report, or else of the first request. */
  seenMs = nodeClock.monotonicMs();
  /** The server's last reply to this Sentinel as a witness, or why there was none. Null before the first. */
  witnessed: WitnessReply | Failure | null = null;
  #visitAtMs = 0;
  /** When the last request was sent. */
  #askedMs = -Infinity;
  #isAsking = false;

  constructor(endpoint: Endpoint, link: Link) {
    this.endpoint = endpoint;
    this.link = link;
  }

  get hasResult(): boolean {
    return this.report !== null || this.failure !== null;
  }

  /** Whether something responds there, but refuses the login or the request. */
  get isRefused(): boolean {
    return this.failure?.kind === 'reply';
  }

  /** How long the current request has been in flight. */
  get silentMs(): number {
    return this.#isAsking ? nodeClock.monotonicMs() - this.#askedMs : 0;
  }

  isDue(everyMs: number): boolean {
    return !this.#isAsking && nodeClock.monotonicMs() - this.#askedMs >= everyMs;
  }

  /** `info` is the server's name for INFO. */
  async ask(info: string): Promise<void> {
    this.#isAsking = true;
    this.#askedMs = nodeClock.monotonicMs();
    try {
      // Redis 6 takes only one section at a time.
      const sections = await this.link.ask([
        [info, 'server'],
        [info, 'replication'],
      ]);
      const report = parseReport((sections as string[]).join('\r\n'));
      if (report === null) throw new Error('it is neither a master nor a replica');
      this.report = this.lastReport = report;
      this.failure = null;
      this.seenMs = nodeClock.monotonicMs();
    } catch (error) {
      this.report = null;
      this.failure = failureOf(error);
    }
    this.#isAsking = false;
  }

  /** `slaveof` is the server's name for SLAVEOF. */
  async visit(witness: Witness, slaveof: string): Promise<void> {
    if (nodeClock.monotonicMs() < this.#visitAtMs) return;
    this.#visitAtMs = Infinity;
    const clusterId =
      this.witnessed !== null && 'clusterId' in this.witnessed ? this.witnessed.clusterId : '';
    const outcome = await witness
      .visit(clusterId, async (report) => {
        const [reply] = await this.link.ask([[slaveof, WITNESS_HOST, JSON.stringify(report)]]);
        return JSON.parse(reply as string) as WitnessReply;
      })
      .catch(failureOf);
    this.witnessed = outcome;
    this.#visitAtMs =
      'kind' in outcome && outcome.kind === 'reply' ? nodeClock.monotonicMs() + REFUSED_EVERY_MS : 0;
  }

  close(): void {
    this.link.close();
  }
}
