import { limits } from '../../../common/limits.ts';
import type { Message } from '../../../state/redis/pubsub.ts';
import type { ClientConnection, ConnectionStream } from '../../listeners/client-connection.ts';
import { FlowControl, type FlowLimits } from '../../listeners/flow-control.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { ListedClient } from '../../service/redis/clients.ts';
import { isRevoked, logInAsDefault } from './acl/logins.ts';
import { staysOpen } from './cluster-view.ts';
import { describeClient } from './commands/clients.ts';
import { encodeMessage, unsubscribeAll } from './commands/subscribe.ts';
import { encodeBrokenRedirect, encodeInvalidation, stopTracking } from './commands/tracking.ts';
import { DataCommands } from './data-commands.ts';
import { Output, type BacklogLimit } from './output.ts';
import { Pipeline, type Driver } from './pipeline.ts';
import { RedisClient, type Connection, type RedisSetup } from './redis-client.ts';
import { messageFor } from './sentinel/events.ts';

const FLOW_LIMITS: FlowLimits = {
  inFlightBytesMax: limits.connectionInFlightBytesMax,
  unsentBytesMax: limits.redisUnsentBytesMax,
};
/** Output up to this size can wait for the end of the turn, during which the memory limits do not count it. */
const DEFERRED_BYTES_MAX = 4 * 1_024;
/** A transfer waits while its client has this much to read. */
const TRANSFER_UNSENT_BYTES_MAX = 512 * 1_024;

/**
 * One Redis connection, as its socket and the rest of the server see it. It drives its `Pipeline`, and passes the data commands
 * to `DataCommands`.
 */
export class RedisConnection implements ClientConnection, Connection, Driver {
  readonly principal: Principal;
  readonly #setup: RedisSetup;
  readonly #stream: ConnectionStream;
  readonly #state: RedisClient;
  readonly #flow: FlowControl;
  readonly #output: Output;
  readonly #pipeline: Pipeline;
  readonly #data: DataCommands;
  #isRunning = false;
  /** When `closeIfIdle` last found the connection in use. Null if it has had input since. */
  #quietSinceMs: number | null = null;
  #unregister: (() => void) | null = null;

  constructor(setup: RedisSetup, stream: ConnectionStream) {
    this.#setup = setup;
    this.#stream = stream;
    setup.service.redis.statistics.totals.connections++;
    this.principal = setup.service.gate.principal(stream.peer, 'redis');
    this.#state = new RedisClient(setup, this.principal, this);
    logInAsDefault(this.#state);
    this.#flow = new FlowControl(stream, setup, FLOW_LIMITS);
    this.#flow.onOverflow = ({ message }) => {
      this.principal.refused('requestSize', { command: 'pipeline' });
      setup.service.redis.statistics.disconnections.input++;
      this.#output.add(`-ERR ${message}\r\n`);
      this.end();
    };
    this.#output = new Output(setup, stream, this.#flow);
    this.#pipeline = new Pipeline(this.#state, this.#flow, this.#output, this);
    this.#data = new DataCommands(this.#state, this.#flow, this.#pipeline, this);
  }

  /**
   * Called once the connection is admitted. A server without a majority closes it, so that the client tries another server.
   * A port that `staysOpen` waits with that until the client uses data.
   */
  opened(): void {
    const { leader, redis } = this.#setup.service;
    redis.clients.connected.add(this);
    redis.statistics.totals.admitted++;
    const needsLeader = !staysOpen(this.#setup.cluster);
    // Waiting for the next tick would leave time to answer a health check, or to name this server as the master.
    if ((needsLeader && leader.isLost) || redis.clients.isDraining) this.end();
    else if (needsLeader) this.closeWithoutLeader();
  }

  closeWithoutLeader(): void {
    if (this.#unregister !== null || this.#state.isGone) return;
    this.#unregister = this.#setup.service.leader.onLost(this.principal.guard, () => this.end());
  }

  // The ClientConnection interface.

  get client(): Principal {
    return this.principal;
  }

  received(chunk: Buffer): void {
    if (this.#pipeline.hasInputEnded) return;
    // As in Redis, a client that has not logged in is admitted once `default` needs no password.
    if (this.#state.login === null) logInAsDefault(this.#state);
    this.#quietSinceMs = null;
    this.#flow.received(chunk.length);
    this.#setup.service.redis.statistics.countInput(chunk.length);
    this.#pipeline.push(chunk);
    this.run();
  }

  /** The commands that have arrived still execute, but none of them blocks. */
  ended(): void {
    this.#pipeline.hasInputEnded = true;
    if (this.#data.isWaiting) this.end();
    else this.run();
  }

  drained(): void {
    this.#state.transfer?.resume();
    if (this.#flow.unsentBytes === 0) return;
    this.#flow.clientActed();
    this.run();
  }

  closed(): void {
    this.#flow.gone();
    this.#state.isGone = true;
    this.#unregister?.();
    this.#leave();
    if (this.#state.isBlocked) this.end();
    else this.ended();
  }

  stop(): void {
    this.#state.transfer?.abort();
    this.#setup.service.redis.clients.unpause();
    this.ended();
  }

  pressureChanged(): void {
    this.#flow.pressureChanged();
  }

  onCapacity(): void {
    this.run();
  }

  shed(sinceMs: number): boolean {
    const isListening = this.#isListening;
    if (!this.#flow.shed(sinceMs)) return false;
    if (isListening) this.#reportDropped('connectionBuffers');
    else this.#setup.service.redis.statistics.disconnections.memory++;
    return true;
  }

  // The ListedClient interface.

  get id(): number {
    return this.#state.id;
  }

  get type(): ListedClient['type'] {
    return this.#state.isSubscribed ? 'pubsub' : 'normal';
  }

  get isWatching(): boolean {
    return this.#state.watched !== null;
  }

  get address(): string {
    return this.#state.address;
  }

  closeIfIdle(sinceMs: number): void {
    const nowMs = this.#setup.clock.monotonicMs();
    const isWaiting = this.#pipeline.isBusy || this.#pipeline.length > 0 || this.#stream.unsentBytes > 0;
    const { hasSent } = this.#output;
    this.#output.hasSent = false;
    if (isWaiting || this.#isListening || hasSent || this.#quietSinceMs === null) this.#quietSinceMs = nowMs;
    else if (this.#quietSinceMs < sinceMs) this.kill();
  }

  closeIfRevoked(): void {
    if (!this.#state.isChangingUsers && isRevoked(this.#state)) this.kill();
  }

  describe(): string {
    return describeClient(this.#state, { output: this.#stream.unsentBytes, ...this.#pipeline.memory });
  }

  kill(): void {
    this.end();
    this.#stream.destroy();
  }

  unblock(withError: boolean): boolean {
    return this.#data.unblock(withError);
  }

  // The CacheOwner interface.

  get isOpen(): boolean {
    return !this.#pipeline.hasEnded && !this.#flow.isGone;
  }

  get isBehind(): boolean {
    return this.#output.isBehind;
  }

  closeIfBehind(messageBytes: number): boolean {
    const limit = this.#output.exceededLimit(messageBytes);
    if (limit === null) return false;
    this.#reportDropped(limit);
    this.kill();
    return true;
  }

  invalidate(names: readonly string[] | null, isRedirected: boolean): void {
    if (this.isOpen) this.#output.add(encodeInvalidation(this.#state, names, isRedirected));
  }

  reportBrokenRedirect(id: number): void {
    if (this.isOpen) this.#output.add(encodeBrokenRedirect(this.#state, id));
  }

  // The Monitor interface.

  /** A monitor that falls too far behind is closed, like a subscriber. */
  show(lines: readonly string[]): void {
    if (lines.length === 0 || !this.isOpen || this.closeIfBehind(0)) return;
    this.#output.add(`+${lines.join('\r\n+')}\r\n`);
    this.flush();
  }

  // The Subscriber interface.

  /** As in Redis, a subscriber that falls too far behind is closed. */
  deliver(published: Message, pattern: string | null): void {
    const message = messageFor(this.#state, published);
    if (message === null || !this.isOpen) return;
    const bytes = encodeMessage(this.#state.resp, message, pattern);
    if (!this.closeIfBehind(bytes.length) && this.#output.addShared(bytes)) this.flush();
  }

  flush(): void {
    this.#pipeline.flush();
  }

  get hasInputEnded(): boolean {
    return this.#pipeline.hasInputEnded;
  }

  sendPart(part: string | Uint8Array): boolean {
    this.#output.addReply(part);
    this.#flow.clientActed();
    this.flush();
    return this.#stream.unsentBytes < TRANSFER_UNSENT_BYTES_MAX;
  }

  // The Driver interface.

  get isRunning(): boolean {
    return this.#isRunning;
  }

  run(sharesTurn = false): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    try {
      this.#state.tracker?.deliver();
      // Only the first group can be answered at once, so that a long pipeline leaves turns for the other clients.
      for (let isFirst = true; this.#pipeline.advance(); isFirst = false) this.#data.submit(isFirst);
    } finally {
      this.#isRunning = false;
    }
    if (this.#pipeline.isIdle && this.#pipeline.hasInputEnded) this.end();
    else if (sharesTurn) this.#flushAfterOthers();
    else this.flush();
  }

  end(): void {
    this.#pipeline.end();
    this.#leave();
    this.#data.endWait();
    this.flush();
    this.#flow.end();
  }

  get #isListening(): boolean {
    return this.#state.isSubscribed || this.#setup.service.activity.monitors.has(this);
  }

  #reportDropped(limit: BacklogLimit): void {
    const { redis, gate } = this.#setup.service;
    redis.statistics.disconnections[limit === 'connectionBuffers' ? 'memory' : 'output']++;
    gate.refusals.recordDroppedSubscriber(limit, this.principal, this.#flow.unsentBytes);
  }

  /** Removes the client from what the server lists, counts and notifies. Its socket can stay half open for longer. */
  #leave(): void {
    this.#setup.service.redis.clients.connected.delete(this);
    this.#setup.service.activity.monitors.remove(this);
    unsubscribeAll(this.#state, () => undefined);
    stopTracking(this.#state);
    this.#pipeline.untrackAll();
    this.#state.transfer?.abort();
  }

  /**
   * A write to a socket evicts the server's code from the processor's caches, so it is faster to build all replies first. A reply
   * that the client caches cannot wait, because its invalidation could overtake it on another connection.
   */
  #flushAfterOthers(): void {
    if (this.#output.length > DEFERRED_BYTES_MAX || this.#state.tracker !== null) this.flush();
    else this.#setup.clock.defer(this.#guardedFlush);
  }

  readonly #flush = (): void => this.flush();
  readonly #guardedFlush = (): void => this.principal.guard.run(this.#flush);
}
