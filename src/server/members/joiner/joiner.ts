/** Keeps one server in its cluster: collects the answers of other servers, and has its source carry out what `decide` returns. */
import type { Clock, Timer } from '../../../base/clock.ts';
import type { Endpoint } from '../../protocols/redis/cluster-view.ts';
import { decide, type Decision, type Permissions, type Rebuild } from './decide.ts';
import {
  standingOf,
  type Answer,
  type Holdings,
  type Local,
  type PeerStatus,
  type Standing,
} from './standing.ts';

/** A server without a leader asks the others at once, and then at doubling intervals, because they may be holding an election. */
export const SURVEY_MS = { first: 100, max: 1_000 } as const;
/** The loss of a leader counts only after this time, in which the server's own side answers or elects another. */
const ELECTION_MS = 1_000;
/** A server with a leader only checks that it still has one. */
const CHECK_EVERY_MS = 4_000;
/** An answer counts for this long, unless it is repeated. */
export const FRESH_MS = 3_000;

/** Sends a request to a peer port, with the secret of this server's cluster unless another is given. */
export type AskPeer = (address: Endpoint, request: object, secret?: string) => Promise<unknown>;

/** What differs between a configuration, a pod and `replicaof`. An action that restarts the server can resolve before or after that. */
export interface Source {
  readonly permissions: Permissions;
  /** Null while the server is restarting. */
  local(): Local | null;
  /** Unlike `local`, this reads the store. */
  timeline(): Local['timeline'];
  /** The peer ports to ask now. */
  addresses(own: Local): readonly Endpoint[];
  /** See `Answer.isSource`. */
  isSource(standing: Standing): boolean;
  /** Receives every decision, before it is carried out. */
  report(decision: Decision, own: Local): void;
  /** Receives the error of an action, which is repeated for as long as it is decided, or null after a success. */
  onOutcome(error: unknown): void;
  join(inviter: Answer | undefined): Promise<void>;
  /** The server can accept a write until it has stopped, so the data must stay unless `isStillSafe` holds then. */
  rebuild(decision: Rebuild, isStillSafe: (holdings: Holdings) => boolean): Promise<void>;
  /** Only with the permission `recovers`. */
  found?(): Promise<void>;
}

export const keyOf = ({ host, port }: Endpoint): string => `${host} ${port}`;

export class Joiner {
  readonly #clock: Clock;
  readonly #ask: AskPeer;
  readonly #source: Source;
  readonly #heard = new Map<string, { readonly answer: Answer; readonly atMs: number }>();
  /** The peer ports that have yet to respond. */
  readonly #asking = new Set<string>();
  #timer: Timer | null = null;
  #surveyMs: number = SURVEY_MS.first;
  #identity: string | undefined;
  #hadLeader = false;
  #leaderLostMs = -Infinity;
  #isActing = false;
  #isStopped = false;

  constructor(clock: Clock, ask: AskPeer, source: Source) {
    this.#clock = clock;
    this.#ask = ask;
    this.#source = source;
  }

  /** Starts the checks, or brings the next one forward. */
  hurry(delayMs = 0): void {
    this.#surveyMs = SURVEY_MS.first;
    this.#surveyAfter(delayMs);
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /** Replaces the answer with this key. Null means that the server no longer responds. */
  hear(key: string, answer: Answer | null, ageMs = 0): void {
    const atMs = this.#clock.monotonicMs() - ageMs;
    const before = this.#heard.get(key);
    if (answer !== null && atMs >= (before?.atMs ?? -Infinity)) this.#heard.set(key, { answer, atMs });
    else if (answer === null && before !== undefined) this.#heard.set(key, { ...before, atMs: -Infinity });
  }

  /** The answers that count now, with their age. A cluster that replaces this server's does so even while it is down. */
  answers(own: Pick<Local, 'clusterId'>): { readonly answer: Answer; readonly ageMs: number }[] {
    const nowMs = this.#clock.monotonicMs();
    for (const [key, { answer, atMs }] of this.#heard)
      if (nowMs - atMs > FRESH_MS && !answer.replaces.includes(own.clusterId)) this.#heard.delete(key);
    return Array.from(this.#heard.values(), ({ answer, atMs }) => ({ answer, ageMs: nowMs - atMs }));
  }

  /** Decides again, and begins the action unless one is running. */
  check(): void {
    const source = this.#source;
    const own = this.#isStopped ? null : source.local();
    if (own === null) return;
    // Answers from before a change of its identity describe another server's situation.
    const identity = `${own.clusterId} ${own.member}`;
    if ((this.#identity ?? identity) !== identity) this.#heard.clear();
    this.#identity = identity;
    const nowMs = this.#clock.monotonicMs();
    if (this.#hadLeader && own.hasLeader !== true) {
      this.#leaderLostMs = nowMs;
      this.hurry();
    }
    this.#hadLeader = own.hasLeader === true;
    const answers = this.answers(own).map(({ answer }) => answer);
    const hasFellow = answers.some(({ clusterId }) => clusterId === own.clusterId);
    const hasLeader = this.#hadLeader || nowMs - this.#leaderLostMs < ELECTION_MS;
    const whole = { ...own, hasLeader, ...(hasFellow && { timeline: source.timeline() }) };
    const decision = decide(whole, answers, source.permissions);
    source.report(decision, own);
    if (this.#isActing) return;
    const isStillSafe = ({ isUnused, hasPendingEntries, acknowledged, lastWrite }: Holdings): boolean =>
      decide({ ...whole, isUnused, hasPendingEntries, acknowledged, lastWrite }, answers, source.permissions)
        .step === 'rebuild';
    if (decision.step === 'join') void this.#act(() => source.join(decision.inviter));
    else if (decision.step === 'rebuild') void this.#act(() => source.rebuild(decision, isStillSafe));
    else if (decision.step === 'found') void this.#act(async () => source.found?.());
  }

  async #act(action: () => Promise<void>): Promise<void> {
    this.#isActing = true;
    const failure = await action().then(
      () => null,
      (error: unknown) => error,
    );
    if (!this.#isStopped) this.#source.onOutcome(failure);
    this.#isActing = false;
  }

  #surveyAfter(delayMs: number): void {
    this.#timer?.cancel();
    if (!this.#isStopped) this.#timer = this.#clock.setTimer(delayMs, () => this.#survey());
  }

  #survey(): void {
    const own = this.#source.local();
    const addresses = own === null ? [] : this.#source.addresses(own);
    for (const address of addresses) void this.#askAt(address);
    this.check();
    const isSettled = own?.hasLeader === true && addresses.length === 0;
    this.#surveyAfter(isSettled ? CHECK_EVERY_MS : this.#surveyMs);
    this.#surveyMs = Math.min(2 * this.#surveyMs, SURVEY_MS.max);
  }

  /** The old address of a machine can drop all packets, so no answer waits for another. */
  async #askAt(address: Endpoint): Promise<void> {
    const key = `peer ${keyOf(address)}`;
    if (this.#asking.has(key)) return;
    this.#asking.add(key);
    const askedMs = this.#clock.monotonicMs();
    const status = (await this.#ask(address, { ask: 'standing' }).catch(() => null)) as PeerStatus | null;
    this.#asking.delete(key);
    const standing = status && standingOf(status);
    const answer = standing && { address, isSource: this.#source.isSource(standing), ...standing };
    this.hear(key, answer, this.#clock.monotonicMs() - askedMs);
    this.check();
  }
}
