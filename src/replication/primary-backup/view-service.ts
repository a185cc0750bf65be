import type { Prng } from '../../base/prng.ts';
import { NO_MEMBER, type MemberId } from '../raft/types.ts';
import { isSuccessor, sameIncarnation, type Incarnation, type Ping, type ViewNotice } from './types.ts';
import { isAcknowledged, mayFollow, type ViewCommand, type ViewState } from './view-state.ts';

export interface ViewServiceOptions {
  /** Silent ping intervals after which a server counts as dead. */
  readonly deadPings: number;
  readonly prng: Prng;
}

/** A liveness probe that the next primary must answer before its view is created. */
export interface Question {
  readonly to: MemberId;
  readonly number: number;
}

/** The number of ping intervals for which a backup that its primary could not reach is not chosen again. */
const SHUN_INTERVALS = 20;
const QUESTIONS_MAX = 2 ** 32;

interface Heard {
  readonly incarnation: Incarnation;
  readonly ping: Ping;
  /** The interval of the server's last ping. */
  at: number;
  /** The interval until which the server is not chosen as a backup. */
  shunnedUntil: number;
}

/**
 * The leading monitor's volatile state, which is lost on a leader change. It tracks from pings which servers
 * are alive, and proposes the next view. Only `applyViewCommand` decides whether that view is allowed.
 */
export class ViewService {
  readonly #options: ViewServiceOptions;
  readonly #heard = new Map<MemberId, Heard>();
  /** Ping intervals since this monitor became the leader. */
  #interval = 0;
  /** The outstanding liveness probe, while a view change is pending. */
  #question: Question | null = null;
  #askedAt = 0;
  /** The last server that sent pings but did not answer a probe, and the interval until which it counts as leaving. */
  #deaf = { server: NO_MEMBER, until: 0 };

  constructor(options: ViewServiceOptions) {
    this.#options = options;
  }

  /**
   * Resets the state when this monitor becomes the leader. Every server gets a full timeout before it counts as dead.
   */
  begin(): void {
    this.#heard.clear();
    this.#interval = 0;
    this.#deaf.until = 0;
    this.#question = null;
  }

  /**
   * Marks a server as dead without waiting for the timeout, because its port refuses connections. A later
   * ping revives it.
   */
  gone(server: MemberId): void {
    const heard = this.#heard.get(server);
    if (heard !== undefined) heard.at = -Infinity;
  }

  /** Advances by one ping interval. */
  tick(): void {
    this.#interval++;
    const question = this.#question;
    // A server that has died times out first.
    if (question === null || this.#interval - this.#askedAt < 2 * this.#options.deadPings) return;
    if (this.#heard.get(question.to)?.ping.answer !== question.number)
      this.#deaf = { server: question.to, until: this.#interval + SHUN_INTERVALS };
  }

  /** Records a ping, and returns the command that it requires, if any. */
  ping(state: ViewState, server: MemberId, ping: Ping): ViewCommand | null {
    const incarnation: Incarnation = { server, folder: ping.folder, boot: ping.boot };
    const known = this.#heard.get(server);
    // Ignore a delayed ping from an earlier incarnation. One that outlasts its successor comes from an old copy, which can catch up.
    if (known !== undefined && isSuccessor(known.incarnation, incarnation) && this.#isLive(known.incarnation))
      return null;
    const { view } = state;
    const isPrimary = sameIncarnation(incarnation, view.primary) && ping.acknowledged === view.number;
    const shunnedUntil = known?.shunnedUntil ?? 0;
    this.#heard.set(server, { incarnation, ping, at: this.#interval, shunnedUntil });
    if (!isPrimary) return null;
    if (ping.unreachable && view.backup !== null) {
      const backup = this.#heard.get(view.backup.server);
      if (backup !== undefined) backup.shunnedUntil = this.#interval + SHUN_INTERVALS;
    }
    if (!isAcknowledged(state)) return { command: 'acknowledge', number: view.number, primary: incarnation };
    if (ping.inSync && !state.inSync)
      return { command: 'in-sync', number: view.number, primary: incarnation };
    return null;
  }

  /** Returns the view change to propose now. Returns null if none is needed or `question` is still unanswered. */
  next(state: ViewState): ViewCommand | null {
    const command = this.#wanted(state);
    if (command === null) this.#question = null;
    return command !== null && this.#hasAnsweredProbe(command.primary) ? command : null;
  }

  /** Explains why a needed view change is blocked. Returns an empty string if nothing blocks it. */
  waiting(state: ViewState): string {
    const { view } = state;
    if (view.primary === null)
      return this.#stray() ?? (this.#live().length === 0 ? 'no server has connected yet' : '');
    if (this.#isLive(view.primary) || this.#wanted(state) !== null) return '';
    const { server } = view.primary;
    if (!isAcknowledged(state)) {
      return (
        `server ${server}, the primary of view ${view.number}, died before it acknowledged the view: ` +
        'only it is known to have all acknowledged writes; restart it with its data'
      );
    }
    if (view.backup === null || !state.inSync) {
      return `only server ${server} has the acknowledged writes of view ${view.number}: restart it with its data`;
    }
    return (
      `servers ${server} and ${view.backup.server} have the acknowledged writes of view ${view.number}, ` +
      'and both are down: restart one of them with its data'
    );
  }

  /** The servers that are alive. */
  servers(): MemberId[] {
    return this.#live().map(({ incarnation }) => incarnation.server);
  }

  /** The probe that must be answered before the view can change, or null. Updated by `next`. */
  get question(): Question | null {
    return this.#question;
  }

  notice(state: ViewState, clusterId: string): ViewNotice {
    const waiting = this.waiting(state);
    const question = this.#question?.number ?? 0;
    return { type: 'ViewNotice', view: state.view, waiting, question, clusterId };
  }

  #nextPrimary(state: ViewState): Incarnation | null {
    const { view } = state;
    const { primary, backup } = view;
    if (primary === null) return this.#first();
    const stays = this.#isLive(primary) && !this.#leaves(primary);
    const canFollow = backup !== null && state.inSync && this.#isLive(backup) && !this.#leaves(backup);
    if (!stays && canFollow && !this.#lacksView(backup, state)) return backup;
    // A primary that wants to leave stays until another server can take over.
    if (this.#isLive(primary)) return isAcknowledged(state) ? primary : null;
    return this.#restarted(primary, state) ?? (state.inSync ? this.#restarted(backup, state) : null);
  }

  /**
   * Whether the next primary has answered a probe since the view change became necessary. Servers may fail
   * together, and their timeouts expire only later. If a view started with a dead primary, only a restart of
   * that server could end it, whereas now a restart of either copy is enough.
   */
  #hasAnsweredProbe({ server: to }: Incarnation): boolean {
    if (this.#question?.to !== to) {
      this.#question = { to, number: 1 + this.#options.prng.below(QUESTIONS_MAX - 1) };
      this.#askedAt = this.#interval;
    }
    return this.#heard.get(to)?.ping.answer === this.#question.number;
  }

  #wanted(state: ViewState): Extract<ViewCommand, { command: 'change' }> | null {
    const { view } = state;
    const primary = this.#nextPrimary(state);
    if (primary === null || !mayFollow(state, primary)) return null;
    const staying = sameIncarnation(primary, view.primary);
    if (staying && view.backup !== null && this.#serves(view.backup)) return null;
    const backup = this.#spare(primary, staying ? view.backup : null);
    // A leaving primary keeps a backup that is leaving or dead, because either of them may come back.
    if (staying && backup === null && (view.backup === null || this.#leaves(primary))) return null;
    return { command: 'change', after: view.number, primary, backup };
  }

  /**
   * Any server can be the first primary, unless a server already knows a view, which means that this service
   * has lost its data.
   */
  #first(): Incarnation | null {
    return this.#stray() === null ? (this.#live()[0]?.incarnation ?? null) : null;
  }

  #stray(): string | null {
    const stray = this.#live().find(({ ping }) => ping.durableView > 0);
    if (stray === undefined) return null;
    const { incarnation, ping } = stray;
    return (
      `server ${incarnation.server} knows view ${ping.durableView}, but the view service knows none: ` +
      'restore the data directory of the monitors'
    );
  }

  /** Returns the successor of an incarnation, if it is alive and still has its predecessor's data. */
  #restarted(incarnation: Incarnation | null, state: ViewState): Incarnation | null {
    if (incarnation === null) return null;
    const heard = this.#heard.get(incarnation.server);
    if (
      heard === undefined ||
      !isSuccessor(heard.incarnation, incarnation) ||
      !this.#isLive(heard.incarnation)
    )
      return null;
    return this.#lacksView(incarnation, state) ? null : heard.incarnation;
  }

  /**
   * Whether a server lacks the entry that began the last acknowledged view, as an old copy does. Its view number proves
   * nothing, because a server adopts that from any notice.
   */
  #lacksView({ server }: Incarnation, { acknowledged }: ViewState): boolean {
    return (this.#heard.get(server)?.ping.lastView ?? acknowledged) < acknowledged;
  }

  /**
   * Chooses a backup among the live, eligible servers. Prefers the most advanced log, and ranks the current
   * backup last.
   */
  #spare(primary: Incarnation, former: Incarnation | null): Incarnation | null {
    const candidates = this.#live().filter(
      ({ incarnation }) =>
        incarnation.server !== primary.server && !this.#leaves(incarnation) && !this.#isShunned(incarnation),
    );
    const rank = ({ incarnation, ping }: Heard): [number, number, number] => [
      sameIncarnation(incarnation, former) ? 0 : 1,
      ping.lastView,
      ping.lastIndex,
    ];
    candidates.sort((a, b) => compare(rank(b), rank(a)) || a.incarnation.server - b.incarnation.server);
    return candidates[0]?.incarnation ?? null;
  }

  #live(): Heard[] {
    const live = [...this.#heard.values()].filter(({ incarnation }) => this.#isLive(incarnation));
    return live.toSorted((a, b) => a.incarnation.server - b.incarnation.server);
  }

  /** Whether an incarnation is alive: it has not timed out, and no other incarnation of its server has replaced it. */
  #isLive(incarnation: Incarnation): boolean {
    const heard = this.#heard.get(incarnation.server);
    const at = heard?.at ?? 0;
    if (heard !== undefined && !sameIncarnation(heard.incarnation, incarnation)) return false;
    return this.#interval - at < this.#options.deadPings;
  }

  /** Whether the current backup can keep its role. */
  #serves(backup: Incarnation): boolean {
    return this.#isLive(backup) && !this.#isShunned(backup) && !this.#leaves(backup);
  }

  #isShunned({ server }: Incarnation): boolean {
    return (this.#heard.get(server)?.shunnedUntil ?? 0) > this.#interval;
  }

  #leaves({ server }: Incarnation): boolean {
    if (server === this.#deaf.server && this.#interval < this.#deaf.until) return true;
    return this.#heard.get(server)?.ping.leaving ?? false;
  }
}

function compare(a: readonly number[], b: readonly number[]): number {
  for (let i = 0; i < a.length; i++) {
    const difference = (a[i] ?? 0) - (b[i] ?? 0);
    if (difference !== 0) return difference;
  }
  return 0;
}
