import { messageOf, decoded } from '../../../common/errors.ts';
import { FrameDecoder } from '../../../common/frame.ts';
import { limits } from '../../../common/limits.ts';
import {
  allFeatures,
  SHUT_OUT,
  clientFeature,
  decodeHello,
  encodeRefusal,
  encodeWelcome,
  RPC_PREAMBLE,
  RPC_VERSION,
  type RpcHello,
  type RpcRefusal,
  type RpcServerAddress,
} from '../../../api/rpc/rpc-handshake.ts';
import { rpcLimits } from '../../../api/rpc/rpc-limits.ts';
import { encodeReply } from '../../../api/rpc/rpc-replies.ts';
import { decodeRequest, type RpcRequestType } from '../../../api/rpc/rpc-requests.ts';
import { longAnswerBytes, type ConnectedClient } from '../../listeners/admission.ts';
import { FlowControl, type FlowLimits } from '../../listeners/flow-control.ts';
import type { ClientConnection, ConnectionStream } from '../../listeners/client-connection.ts';
import { isWaiting, memoryOf } from './rpc-memory.ts';
import { redisArgumentsMax } from '../redis-block.ts';
import { RpcExecution } from './rpc-execution.ts';
import type { RpcExecutionHost, RpcServiceOptions } from './rpc-call.ts';

/** The state that all RPC connections of a server share. */
export interface RpcConnectionSetup extends RpcServiceOptions {
  /** The connections whose clients are notified when the server list changes. */
  readonly followers: Set<RpcConnection>;
}

const flowLimits: FlowLimits = {
  inFlightBytesMax: limits.connectionInFlightBytesMax,
  unsentBytesMax: 1024 * 1024,
  repliesEagerly: true,
};
/** Frames up to this total size are concatenated into one write. */
const joinBytesMax = 64 * 1024;
const guestFrameBytesMax = 16 * 1024;

/**
 * One RPC connection: it decodes frames, passes requests to the execution and writes replies as they
 * complete, all within the memory limits. It does not use sockets directly. Its owner registers it with
 * `Admission`.
 */
export class RpcConnection implements ClientConnection {
  readonly #setup: RpcConnectionSetup;
  readonly #stream: ConnectionStream;
  readonly #flow: FlowControl;
  readonly #decoder = new FrameDecoder(rpcLimits.helloBytesMax);
  readonly #execution: RpcExecution;
  #preambleBytes = 0;
  #isWelcome = false;
  /** Until its login, a client at a Redis port learns no addresses, and sends only small frames, as in Redis. */
  #isGuest = false;
  /** Bits of `clientFeature`. */
  #clientFeatures = 0;
  /** False once input is closed. The connection then answers the requests already received, and closes. */
  #isOpen = true;
  #out: Buffer[] = [];
  #outBytes = 0;
  #sendIsDue = false;
  /** The memory of unanswered requests: those that the server works on, and those that wait for an event. */
  #requestBytes = 0;
  #waitingBytes = 0;
  /** True if `hasCapacity` returned false, so the execution must be notified when capacity returns. */
  #lacksCapacity = false;

  constructor(setup: RpcConnectionSetup, stream: ConnectionStream) {
    this.#setup = setup;
    this.#stream = stream;
    this.#flow = new FlowControl(stream, setup, flowLimits);
    const host: RpcExecutionHost = {
      canRead: (feature) => (this.#clientFeatures & feature) !== 0,
      hasCapacity: (replyBytes) => this.#hasCapacity(replyBytes),
      servers: () => this.#servers,
      loggedIn: () => this.#loggedIn(),
      reply: (type, bytes, frame) => this.#reply(type, bytes, frame),
    };
    this.#execution = new RpcExecution(setup, host, stream.peer);
    this.#flow.onOverflow = ({ code, message }) => {
      this.#execution.principal.refused('requestSize', { command: 'pipeline' });
      // Some of the requests that get no reply may have been executed.
      this.#write(
        encodeReply.error(0, { code, message, outcome: 'unknown', retryable: true, leaderId: null }),
      );
      this.#send();
      this.#flow.end();
      this.closed();
    };
  }

  get client(): ConnectedClient {
    return this.#execution.principal;
  }

  received(chunk: Buffer): void {
    if (!this.#isOpen) return;
    this.#flow.received(chunk.length);
    const rest = this.#takePreamble(chunk);
    if (rest === null || rest.length === 0) return;
    this.#decoder.push(rest);
    const fault = decoded(() => {
      while (this.#isOpen) {
        const payload = this.#decoder.next();
        if (payload === null) return null;
        // Only a complete frame resets the stall timer. Otherwise a trickle of bytes could hold a frame's memory.
        this.#flow.clientActed();
        if (this.#isWelcome) this.#onRequest(payload);
        else this.#onHello(decodeHello(payload));
      }
      return null;
    });
    if (fault !== null) this.#closeWith(encodeReply.error(0, protocolFault(messageOf(fault))));
    this.#execution.turn();
    this.#settle();
  }

  ended(): void {
    this.#isOpen = false;
    this.#execution.stop();
    this.#settle();
  }

  drained(): void {
    if (this.#flow.unsentBytes === 0) return;
    this.#flow.clientActed();
    this.#settle();
  }

  closed(): void {
    this.#flow.gone();
    this.#isOpen = false;
    this.#setup.followers.delete(this);
    this.#out = [];
    this.#outBytes = 0;
    this.#execution.abandon();
    this.#settle();
  }

  stop(): void {
    this.ended();
  }

  pressureChanged(): void {
    this.#flow.pressureChanged();
  }

  onCapacity(): void {
    this.#settle();
  }

  shed(sinceMs: number): boolean {
    return this.#flow.shed(sinceMs);
  }

  /** Consumes the preamble. Returns the rest of the chunk, or null if the client does not speak this protocol. */
  #takePreamble(chunk: Buffer): Buffer | null {
    const due = RPC_PREAMBLE.subarray(this.#preambleBytes);
    const head = chunk.subarray(0, due.length);
    if (!due.subarray(0, head.length).equals(head)) {
      this.#isOpen = false;
      this.#stream.destroy();
      return null;
    }
    this.#preambleBytes += head.length;
    return chunk.subarray(head.length);
  }

  #onHello(hello: RpcHello): void {
    const refusal = this.#refusalOf(hello);
    if (refusal !== null) return this.#closeWith(encodeRefusal(refusal));
    this.#isWelcome = true;
    this.#clientFeatures = hello.features;
    const { principal } = this.#execution;
    this.#isGuest = principal.peer.redisRules !== undefined && !principal.isAuthenticated;
    this.#decoder.frameBytesMax = this.#isGuest ? guestFrameBytesMax : rpcLimits.frameBytesMax;
    const { engine, serverId, settings } = this.#setup;
    const { keyBytesMax, valueBytesMax } = settings;
    const servers = this.#servers;
    const { clusterId } = engine.status();
    const leaderId = engine.leaderServer();
    const server = { clusterId, serverId, leaderId, servers, keyBytesMax, valueBytesMax };
    const features = allFeatures | (principal.isShutOut ? SHUT_OUT : 0);
    this.#write(encodeWelcome({ features, ...server }));
    if ((hello.features & clientFeature.servers) !== 0) this.#setup.followers.add(this);
  }

  /** Sends the client the current server list and size limits, after one of them has changed. */
  sendNotice(): void {
    const sizes = (this.#clientFeatures & clientFeature.sizes) === 0 ? null : this.#setup.settings;
    if (this.#isOpen) this.#write(encodeReply.notice({ servers: this.#servers, sizes }));
  }

  get #servers(): readonly RpcServerAddress[] {
    return this.#isGuest ? [] : (this.#execution.principal.peer.redisRules?.servers ?? this.#setup.servers());
  }

  #loggedIn(): void {
    if (!this.#isGuest) return;
    this.#isGuest = false;
    this.#decoder.frameBytesMax = rpcLimits.frameBytesMax;
    if (this.#setup.followers.has(this)) this.sendNotice();
  }

  #refusalOf({ version, clusterId }: RpcHello): RpcRefusal | null {
    const own = this.#setup.engine.status().clusterId;
    if (version !== RPC_VERSION) {
      const message = `this server supports protocol version ${RPC_VERSION}, not ${version}: use a client of the same release`;
      return { code: 'UNSUPPORTED_VERSION', message, retryable: false };
    }
    // The client would otherwise commit to a cluster that this server may be about to leave.
    const reason = this.#execution.principal.peer.redisRules?.whyUnavailable ?? '';
    if (reason !== '') return { code: 'UNREACHABLE', message: reason, retryable: true };
    if (own === '') {
      return { code: 'UNREACHABLE', message: 'the cluster has not been bootstrapped yet', retryable: true };
    }
    if (clusterId === '' || clusterId === own) return null;
    const message = `this server belongs to cluster ${own}, not ${clusterId}: check the addresses`;
    return { code: 'WRONG_CLUSTER', message, retryable: false };
  }

  #onRequest(payload: Buffer): void {
    const decoded = decodeRequest(payload, redisArgumentsMax(this.#setup.service));
    if (decoded.request === null) {
      if (decoded.isTooLarge)
        this.#execution.principal.refused('redisRequestMemoryBytesMax', { command: 'redis' });
      const error = {
        ...protocolFault(decoded.fault),
        code: decoded.isTooLarge ? 'TOO_LARGE' : 'INVALID_ARGUMENT',
      };
      return this.#write(encodeReply.error(decoded.id, error));
    }
    const bytes = memoryOf(decoded.request, payload.length);
    this.#hold(decoded.request.type, bytes);
    this.#execution.start(decoded.id, decoded.request, bytes);
  }

  #hold(type: RpcRequestType, bytes: number): void {
    if (isWaiting(type)) this.#waitingBytes += bytes;
    else this.#requestBytes += bytes;
  }

  #reply(type: RpcRequestType, bytes: number, frame: Buffer | null): void {
    this.#hold(type, -bytes);
    if (frame !== null) this.#write(frame);
    this.#scheduleSend();
  }

  #write(frame: Buffer): void {
    if (this.#flow.isGone) return;
    if (frame.length >= longAnswerBytes) this.#setup.admission.longAnswers.spent();
    this.#out.push(frame);
    this.#outBytes += frame.length;
    // Count it immediately, because other connections may build replies in the same iteration.
    this.#count();
    this.#scheduleSend();
  }

  /** Sends the error that closes the connection. Earlier requests are still answered. */
  #closeWith(frame: Buffer): void {
    this.#isOpen = false;
    this.#write(frame);
    this.#execution.stop();
  }

  #scheduleSend(): void {
    if (this.#sendIsDue) return;
    this.#sendIsDue = true;
    this.#setup.clock.defer(this.#sendWaiting);
  }

  /** Sends all replies of an event-loop iteration together. */
  readonly #sendWaiting = (): void => {
    this.#sendIsDue = false;
    try {
      this.#settle();
    } catch (error) {
      this.#execution.principal.guard.fail(error);
    }
  };

  #settle(): void {
    this.#send();
    if (this.#lacksCapacity && this.#flow.hasCapacity(this.#outBytes, 0)) {
      this.#lacksCapacity = false;
      this.#execution.onCapacity();
    }
    this.#count();
    if (!this.#isOpen && this.#execution.isIdle && !this.#sendIsDue) this.#flow.end();
  }

  #send(): void {
    const frames = this.#out;
    if (frames.length === 0) return;
    const bytes = this.#outBytes;
    this.#out = [];
    this.#outBytes = 0;
    const [first] = frames;
    if (frames.length === 1 && first !== undefined) this.#stream.write(first);
    else if (bytes <= joinBytesMax) this.#stream.write(Buffer.concat(frames, bytes));
    else for (const frame of frames) this.#stream.write(frame);
  }

  /** True if a reply of `replyBytes` (by default, of any size) can be built for this client. */
  #hasCapacity(replyBytes?: number): boolean {
    const hasCapacity = this.#flow.hasCapacity(this.#outBytes, replyBytes);
    if (!hasCapacity) this.#lacksCapacity = true;
    return hasCapacity;
  }

  #count(): void {
    const { memory } = this.#flow;
    memory.missing = this.#isOpen ? this.#decoder.missingBytes : 0;
    memory.started = this.#isOpen ? this.#decoder.announcedBytes - memory.missing : 0;
    memory.requests = this.#requestBytes;
    memory.idle = this.#waitingBytes;
    memory.output = this.#outBytes;
    this.#flow.count(this.#isOpen);
  }
}

const protocolFault = (message: string) =>
  ({ code: 'PROTOCOL', message, outcome: 'not-applied', retryable: false, leaderId: null }) as const;
