import type { InitialLog, LogTuning } from '../raft/config.ts';
import { CoreState } from '../raft/core-state.ts';
import type { Progress } from '../raft/tracker/progress.ts';
import { NO_MEMBER, type MemberId, type Role } from '../raft/types.ts';
import {
  NO_VIEW,
  sameIncarnation,
  type Incarnation,
  type Operation,
  type ViewRole,
  type ServerMessage,
  type View,
} from './types.ts';

export interface ServerConfig extends LogTuning {
  readonly incarnation: Incarnation;
  /** All servers of the configuration, this one included. */
  readonly servers: readonly MemberId[];
  /** The stored log. Its terms are view numbers, and its vote is unused. */
  readonly initial: InitialLog;
  /** Ticks of silence after which a primary reports its backup as unreachable. */
  readonly unreachableTicks: number;
}

/**
 * The state shared by `primary.ts` and `primary-backup.ts`. `term` is the highest view number that this
 * server has seen, on its disk or in `view`.
 */
export class ServerState extends CoreState<ServerMessage> {
  readonly config: Omit<ServerConfig, 'initial'>;
  view: View = NO_VIEW;
  /** The highest view number that another server has reported in a Deposed message. */
  heardView = 0;
  /** The progress of all other servers. Used only on the primary. */
  readonly others = new Map<MemberId, Progress>();

  constructor({ initial, ...config }: ServerConfig) {
    super(initial);
    this.config = config;
  }

  get id(): MemberId {
    return this.config.incarnation.server;
  }

  get viewRole(): ViewRole {
    if (sameIncarnation(this.config.incarnation, this.view.primary)) return 'primary';
    return sameIncarnation(this.config.incarnation, this.view.backup) ? 'backup' : 'spare';
  }

  /** Whether this server may act as the primary: the view names it, and it knows of no later view. */
  get leads(): boolean {
    return this.viewRole === 'primary' && this.heardView <= this.view.number;
  }

  get role(): Role {
    return this.leads ? 'leader' : 'follower';
  }

  get leaderId(): MemberId {
    if (this.view.primary === null || this.heardView > this.view.number) return NO_MEMBER;
    // A restarted primary is a new incarnation, so the one that the view names no longer exists.
    return this.view.primary.server === this.id && !this.leads ? NO_MEMBER : this.view.primary.server;
  }

  get peers(): Iterable<Progress> {
    return this.others.values();
  }

  peer(server: MemberId): Progress | undefined {
    return this.others.get(server);
  }

  override sendAppend(
    to: MemberId,
    prevIndex: number,
    prevView: number,
    entries: readonly Operation[],
    committed: number,
  ): void {
    const { id: from, term: view } = this;
    this.messages.push({ type: 'Prepare', from, to, view, prevIndex, prevView, entries, committed });
  }

  override answerAppend(
    to: MemberId,
    accepted: boolean,
    index: number,
    hintIndex: number,
    hintView: number,
  ): void {
    const { id: from, term: view } = this;
    const { folder, boot } = this.config.incarnation;
    this.messagesAfterAppend.push({
      type: 'PrepareOk',
      from,
      to,
      view,
      folder,
      boot,
      accepted,
      index,
      hintIndex,
      hintView,
    });
  }
}
