import type { Timer } from '../../base/clock.ts';
import { KvraftError, decoded } from '../../common/errors.ts';
import { NO_MEMBER, type MemberId } from '../raft/types.ts';
import { tlsFault } from '../../common/tls/tls-faults.ts';
import { reconnectDelayMs } from './backoff.ts';
import type { Incumbent, PeerProcess } from './clone-check.ts';
import type { Channel, PeerIdentity } from './transport.ts';
import { encodeProcess, isRenewal, OUTDATED_REASON, refusalOfWelcome } from './handshake.ts';
import { Introduction } from './introduction.ts';
import { netLimits } from './net-limits.ts';
import type { TcpContext } from './tcp-context.ts';
import { FrameSender } from './tcp-frame-sender.ts';
import { FramedSocket } from './tcp-framed-socket.ts';
import { addressText, faultText, isRefusedByMachine, unansweredText, type Address } from './tcp-sockets.ts';

export interface LinkTarget {
  readonly serverId: number;
  readonly channel: Channel;
  readonly address: Address;
}

export interface LinkEvents {
  /** The peer answered and was admitted. */
  onEstablished(peer: PeerIdentity): void;
  /** An established connection was lost. */
  onLost(): void;
  /** The peer's host refused the connection, so no process is listening. */
  onRefusedByMachine(): void;
  /** Whether the member is connected through another address already. */
  hasOther(member: MemberId): boolean;
}

/** A connection attempt whose handshake has not completed. */
interface Calling {
  readonly kind: 'calling';
  readonly socket: FramedSocket;
  /** Null until the TCP connection is established. */
  introduction: Introduction | null;
  /** Null until the peer has named its process, which it omits for another cluster or another draft. */
  process: PeerProcess | null;
  /** Set if the peer has another history. The handshake continues, so that the peer can compare too. */
  objection?: string | null | undefined;
  ticks: number;
}

interface Established {
  readonly kind: 'established';
  readonly socket: FramedSocket;
  readonly member: MemberId;
  readonly sender: FrameSender;
  readonly incumbent: Incumbent | null;
  readonly sinceMs: number;
}

interface Waiting {
  readonly kind: 'waiting';
  readonly retry: Timer;
}

/** The outgoing connection of one channel to one server. Connects, monitors and reconnects until the link is closed. */
export class OutgoingLink {
  readonly #context: TcpContext;
  readonly #target: LinkTarget;
  readonly #events: LinkEvents;
  #state: Calling | Established | Waiting | { readonly kind: 'closed' };
  /** The connection that the current attempt replaces. */
  #retiring: Established | null = null;
  /** True if the current attempt must itself be replaced. */
  #isOutdated = false;
  /** Consecutive failed attempts. */
  #failures = 0;
  /** The member that was last connected at this address. */
  #lastMember: MemberId = NO_MEMBER;

  constructor(context: TcpContext, target: LinkTarget, events: LinkEvents) {
    this.#context = context;
    this.#target = target;
    this.#events = events;
    this.#state = this.#call();
  }

  /** The connection that carries the messages, or null while disconnected. */
  get #current(): Established | null {
    return this.#state.kind === 'established' ? this.#state : this.#retiring;
  }

  /** The connected member, or `NO_MEMBER` while disconnected. */
  get member(): MemberId {
    return this.#current?.member ?? NO_MEMBER;
  }

  /** Null while disconnected. */
  get sender(): FrameSender | null {
    return this.#current?.sender ?? null;
  }

  /** Null while disconnected. */
  get socket(): FramedSocket | null {
    return this.#current?.socket ?? null;
  }

  /** Null while disconnected, or if the peer has not named its process. */
  get incumbent(): Incumbent | null {
    return this.#current?.incumbent ?? null;
  }

  /** Dials again, and keeps using the connection until that attempt has ended, whatever its outcome. */
  renew(): void {
    const state = this.#state;
    // An attempt in progress may be using the old keys. If the peer has admitted it, giving it up would leave no connection.
    if (state.kind === 'calling') this.#isOutdated = true;
    if (state.kind !== 'established') return;
    this.#retiring = state;
    this.#state = this.#call();
  }

  /** Skips the reconnect delay, because the peer has just been seen to be up. */
  hurry(): void {
    const state = this.#state;
    if (state.kind === 'waiting') {
      if (this.#isRedundant) return;
      state.retry.cancel();
      this.#state = this.#call();
    } else if (state.kind === 'calling' && state.introduction === null && state.ticks > 0) {
      // This attempt started while the host was unreachable, and the kernel would retransmit only seconds later.
      this.#state = this.#call();
      state.socket.destroy(null);
    }
  }

  /** Called once a second. */
  tick(): void {
    const state = this.#state;
    if (state.kind === 'established') return state.sender.tick();
    if (state.kind !== 'calling') return;
    const ticksMax = state.introduction === null ? netLimits.connectTicksMax : netLimits.handshakeTicksMax;
    if (++state.ticks <= ticksMax) return;
    state.socket.destroy(new KvraftError('UNREACHABLE', 'timed out', { retryable: true }));
  }

  /** Closes the link. No further events are emitted. */
  close(): void {
    const [state, current] = [this.#state, this.#current];
    this.#state = { kind: 'closed' };
    this.#retiring?.socket.destroy(null);
    this.#retiring = null;
    if (state.kind === 'waiting') state.retry.cancel();
    else if (state.kind !== 'closed') state.socket.destroy(null);
    if (current !== null) this.#context.clock.defer(() => current.sender.onClose());
  }

  #call(): Calling {
    this.#isOutdated = false;
    const connection = this.#context.dial(this.#target.address, this.#target.channel === 'standby');
    const socket: FramedSocket = new FramedSocket(connection, netLimits.helloBytesMax, {
      onFrame: (payload) => this.#onFrame(socket, payload),
      onClose: (error) => this.#onClose(socket, error),
    });
    const calling: Calling = { kind: 'calling', socket, introduction: null, process: null, ticks: 0 };
    connection.once('connect', () => {
      calling.ticks = 0;
      const { channel, serverId, address } = this.#target;
      const identity = this.#context.handler.identity();
      const greeting = { kind: channel, identity, expectServer: serverId };
      calling.introduction = new Introduction(socket, greeting, address.secret ?? null);
    });
    return calling;
  }

  #onFrame(socket: FramedSocket, payload: Buffer): void {
    const state = this.#state;
    const current = this.#current;
    if (socket === current?.socket)
      return isRenewal(payload) ? this.renew() : current.sender.onFrame(payload);
    if (state.kind !== 'calling') return;
    const answer = decoded(() => state.introduction?.onFrame(payload) ?? null);
    if (answer === null) return;
    if (answer instanceof KvraftError) return socket.destroy(answer);
    const { handler, process } = this.#context;
    if (answer.kind === 'process') {
      state.process = answer.process;
      const { history } = answer;
      const own = history === undefined ? undefined : (handler.history?.() ?? null);
      // Nothing that a clone says may exclude a member.
      state.objection = answer.isClone
        ? null
        : history && handler.compareHistory?.(this.#target.serverId, history);
      return socket.send(encodeProcess(process, handler.identity(), own));
    }
    if (answer.kind === 'refused' || answer.kind === 'cloned') {
      this.#refuse(socket, `the peer rejected this server: ${answer.reason}`);
      if (answer.kind === 'cloned') handler.onCloned?.(answer.reason);
      return;
    }
    if (answer.kind === 'unfit') return this.#refuse(socket, answer.reason);
    if (answer.kind === 'short-welcome') return this.#refuse(socket, OUTDATED_REASON);
    const refusal = state.objection ?? refusalOfWelcome(answer.identity, this.#target.serverId, handler);
    if (refusal !== null) return this.#refuse(socket, refusal);
    this.#establish(state, answer.identity);
  }

  #establish({ socket, process }: Calling, peer: PeerIdentity): void {
    this.#retire();
    const { member } = peer;
    const { clock, counters, logger, reasons } = this.#context;
    const sender = new FrameSender(socket, this.#target.channel, counters);
    const address = addressText(this.#target.address);
    const incumbent = process && { identity: peer, process, address, confirm: sender.confirm.bind(sender) };
    this.#state = { kind: 'established', socket, member, sender, incumbent, sinceMs: clock.monotonicMs() };
    this.#lastMember = member;
    reasons.settle(this.#subject);
    logger.succeeded('peer-handshake', { peer: this.#target.serverId });
    this.#log(this.#level, 'connected to a server', null);
    this.#events.onEstablished(peer);
    if (this.#isOutdated) this.renew();
  }

  /** Messages on the replaced connection may be lost, as on any other that closes. */
  #retire(): void {
    const retiring = this.#retiring;
    if (retiring === null) return;
    this.#retiring = null;
    retiring.socket.destroy(null);
    this.#events.onLost();
    this.#context.clock.defer(() => retiring.sender.onClose());
  }

  #refuse(socket: FramedSocket, reason: string): void {
    this.#failures++;
    this.#wait();
    socket.destroy(null);
    this.#log('failure', 'peer handshake failed', reason);
  }

  #onClose(socket: FramedSocket, error: Error | null): void {
    const state = this.#state;
    if (socket === this.#retiring?.socket) return this.#retire();
    if ((state.kind !== 'calling' && state.kind !== 'established') || state.socket !== socket) return;
    if (error instanceof KvraftError && error.code === 'PROTOCOL') this.#context.counters.protocolErrors++;
    if (state.kind === 'calling') {
      this.#failures++;
      this.#wait();
      const reason = unansweredText(error);
      this.#log(
        tlsFault(error) === null ? this.#levelFor(reason) : 'failure',
        'cannot connect to a server',
        reason,
      );
      if (error !== null && isRefusedByMachine(error)) this.#events.onRefusedByMachine();
    } else {
      const uptimeMs = this.#context.clock.monotonicMs() - state.sinceMs;
      this.#failures = uptimeMs < netLimits.stableMsMin ? this.#failures + 1 : 0;
      this.#wait();
      this.#log(this.#level, 'lost the connection to a server', faultText(error));
      this.#events.onLost();
      state.sender.onClose();
    }
  }

  #wait(delayMs = reconnectDelayMs(this.#failures, this.#context.prng)): void {
    const retry = this.#context.clock.setTimer(delayMs, () => {
      if (this.#isRedundant) this.#wait(netLimits.tickMs);
      else this.#state = this.#call();
    });
    this.#state = { kind: 'waiting', retry };
    this.#retire();
  }

  /**
   * True if another address already reaches the same process. That process keeps one connection per server,
   * so redialing would close the other one.
   */
  get #isRedundant(): boolean {
    return this.#lastMember !== NO_MEMBER && this.#events.hasOther(this.#lastMember);
  }

  /** The key that deduplicates log messages. All channels share it, because they fail for the same reason. */
  get #subject(): string {
    return `to server ${this.#target.serverId}`;
  }

  /** Only the control channel logs at the info level, which gives one line per server. */
  get #level(): 'info' | 'debug' {
    return this.#target.channel === 'control' ? 'info' : 'debug';
  }

  /** A server that stays down is logged once. */
  #levelFor(reason: string): 'info' | 'debug' {
    return this.#context.reasons.shouldLog(this.#subject, reason) ? 'info' : 'debug';
  }

  #log(level: 'debug' | 'info' | 'failure', message: string, reason: string | null): void {
    const { serverId, channel, address } = this.#target;
    const text = `${message}: server ${serverId} at ${addressText(address)}${reason === null ? '' : `: ${reason}`}`;
    const { logger } = this.#context;
    if (level === 'failure') logger.failed('peer-handshake', text, { peer: serverId, channel });
    else logger[level]({ peer: serverId, channel }, text);
  }
}
