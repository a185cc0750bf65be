import type { InitialLog, LogTuning } from '../raft/config.ts';
import { CoreState } from '../raft/core-state.ts';
import type { Progress } from '../raft/tracker/progress.ts';
import { NO_MEMBER, type MemberId, type Role } from '../raft/types.ts';
import {
  NO_VIEW,
  sameIncarnation,
  type Incarnation,
  type Operation,
  type Place,
  type ServerMessage,
  type View,
} from './types.ts';

export interface ServerConfig extends LogTuning {
  readonly life: Incarnation;
  /** All servers of the configuration, this one included. */
  readonly servers: readonly MemberId[];
  /** Its terms are views. Nobody votes. */
  readonly initial: InitialLog;
  /** Silence, in ticks, after which a primary says that its backup does not answer. */
  readonly unreachableTicks: number;
}

/**
 * The state that the parts of the core share: `primary.ts` works on it, `primary-backup.ts` drives it. Its term is the highest
 * view that it ever knew, from its own disk or in `view`.
 */
export class ServerState extends CoreState<ServerMessage> {
  readonly config: Omit<ServerConfig, 'initial'>;
  view: View = NO_VIEW;
  /** Another server lives in a later view than this one. */
  heardView = 0;
  /** As the primary: all other servers. */
  readonly others = new Map<MemberId, Progress>();

  constructor({ initial, ...config }: ServerConfig) {
    super(initial);
    this.config = config;
  }

  get id(): MemberId {
    return this.config.life.server;
  }

  get place(): Place {
    if (sameIncarnation(this.config.life, this.view.primary)) return 'primary';
    return sameIncarnation(this.config.life, this.view.backup) ? 'backup' : 'spare';
  }

  /** Whether it may act as the primary: as far as it knows, there is no later view. */
  get leads(): boolean {
    return this.place === 'primary' && this.heardView <= this.view.number;
  }

  get role(): Role {
    return this.leads ? 'leader' : 'follower';
  }

  get leaderId(): MemberId {
    if (this.view.primary === null || this.heardView > this.view.number) return NO_MEMBER;
    // A restarted primary is not the one that the view names, which is gone.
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
    const { folder, boot } = this.config.life;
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
