import { messageOf } from '../../base/errors.ts';
import { FrameDecoder } from '../../base/frame.ts';
import { decoded } from '../../base/protocol-error.ts';
import { limits } from '../../base/limits.ts';
import {
  allFeatures,
  clientFeature,
  decodeHello,
  encodeRefusal,
  encodeWelcome,
  RPC_PREAMBLE,
  RPC_VERSION,
  type RpcHello,
  type RpcRefusal,
} from './wire/rpc-handshake.ts';
import { rpcLimits } from './wire/rpc-limits.ts';
import { encodeReply } from './wire/rpc-replies.ts';
import { decodeRequest } from './wire/rpc-requests.ts';
import { longAnswerBytes, type ConnectedClient } from '../../listeners/admission.ts';
import { FlowControl, type FlowLimits } from '../../listeners/flow-control.ts';
import type { ClientConnection, ConnectionStream } from '../../listeners/client-connection.ts';
import { RpcExecution } from './rpc-execution.ts';
import type { RpcExecutionHost, RpcServiceOptions } from './rpc-call.ts';

/** What the RPC connections of one server have in common. */
export interface RpcConnectionSetup extends RpcServiceOptions {
  /** Connections whose clients are to be told where the servers are. */
  readonly followers: Set<RpcConnection>;
}

const flowLimits: FlowLimits = {
  inFlightBytesMax: limits.connectionInFlightBytesMax,
  unsentBytesMax: 1024 * 1024,
};
/** What a request takes of the heap, about, besides its frame. */
const requestOverheadBytes = 256;
/** Pieces up to this size are put together before they are written. */
const joinBytesMax = 64 * 1024;

/**
 * One client's connection that speaks RPC: frames in, requests to the execution, replies out in whatever order they
 * come, and never more in memory than the limits say. Knows no socket. Its owner has joined it to the admission.
 */
export class RpcConnection implements ClientConnection {
  readonly #setup: RpcConnectionSetup;
  readonly #stream: ConnectionStream;
  readonly #flow: FlowControl;
  readonly #decoder = new FrameDecoder(rpcLimits.helloBytesMax);
  readonly #execution: RpcExecution;
  #preambleBytes = 0;
  #isWelcome = false;
  /** Bits of `clientFeature`. */
  #clientFeatures = 0;
  /** Whether anything more is taken from the client; if not, what was received is answered, then it is the end. */
  #isOpen = true;
  #out: Buffer[] = [];
  #outBytes = 0;
  #sendIsDue = false;
  /** Of requests that are not answered. */
  #requestBytes = 0;
  /** Somebody asked for room since, and there was none. */
  #lacksRoom = false;

  constructor(setup: RpcConnectionSetup, stream: ConnectionStream) {
    this.#setup = setup;
    this.#stream = stream;
    this.#flow = new FlowControl(stream, setup, flowLimits);
    const host: RpcExecutionHost = {
      canRead: (feature) => (this.#clientFeatures & feature) !== 0,
      hasCapacity: (replyBytes) => this.#hasCapacity(replyBytes),
      reply: (bytes, frame) => this.#reply(bytes, frame),
    };
    this.#execution = new RpcExecution(setup, host, stream.peer);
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
        // Only now: else a byte now and then would keep the room that a frame takes.
        this.#flow.clientActed();
        if (this.#isWelcome) this.#onRequest(payload);
        else this.#onHello(decodeHello(payload));
      }
      return null;
    });
    if (fault !== null) this.#lastWords(encodeReply.error(0, protocolFault(messageOf(fault))));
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

  shed(sinceMs: number): void {
    this.#flow.shed(sinceMs);
  }

  /** What comes behind the preamble; null if the client does not speak this protocol. */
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
    if (refusal !== null) return this.#lastWords(encodeRefusal(refusal));
    this.#isWelcome = true;
    this.#clientFeatures = hello.features;
    this.#decoder.frameBytesMax = rpcLimits.frameBytesMax;
    const { engine, serverId, keyBytesMax, valueBytesMax } = this.#setup;
    const servers = this.#setup.servers();
    const { clusterId } = engine.status();
    const leaderId = engine.leaderServer();
    const server = { clusterId, serverId, leaderId, servers, keyBytesMax, valueBytesMax };
    this.#write(encodeWelcome({ features: allFeatures, ...server }));
    if ((hello.features & clientFeature.servers) !== 0) this.#setup.followers.add(this);
  }

  /** The servers are not those of the welcome any more, or have moved. */
  tellServers(): void {
    if (this.#isOpen) this.#write(encodeReply.servers(this.#setup.servers()));
  }

  #refusalOf({ version, clusterId }: RpcHello): RpcRefusal | null {
    const own = this.#setup.engine.status().clusterId;
    if (version !== RPC_VERSION) {
      const message = `this server speaks version ${RPC_VERSION} of the protocol, not ${version}: use a client of its release`;
      return { code: 'UNSUPPORTED_VERSION', message, retryable: false };
    }
    if (own === '') {
      return { code: 'UNREACHABLE', message: 'the cluster has not been founded yet', retryable: true };
    }
    if (clusterId === '' || clusterId === own) return null;
    const message = `this server belongs to cluster ${own}, not ${clusterId}: check the addresses`;
    return { code: 'WRONG_CLUSTER', message, retryable: false };
  }

  #onRequest(payload: Buffer): void {
    const decoded = decodeRequest(payload);
    const bytes = payload.length + requestOverheadBytes;
    this.#requestBytes += bytes;
    if (decoded.request !== null) return this.#execution.start(decoded.id, decoded.request, bytes);
    const error = { ...protocolFault(decoded.fault), code: 'INVALID_ARGUMENT' };
    this.#reply(bytes, encodeReply.error(decoded.id, error));
  }

  /** A request that held so many bytes is answered; null: it has no reply. */
  #reply(bytes: number, frame: Buffer | null): void {
    this.#requestBytes -= bytes;
    if (frame !== null) this.#write(frame);
    this.#scheduleSend();
  }

  #write(frame: Buffer): void {
    if (this.#flow.isGone) return;
    if (frame.length >= longAnswerBytes) this.#setup.admission.longAnswers.spent();
    this.#out.push(frame);
    this.#outBytes += frame.length;
    // At once: in this turn others may be about to make replies, too.
    this.#count();
    this.#scheduleSend();
  }

  /** Says why the connection ends. What was received before is answered, too. */
  #lastWords(frame: Buffer): void {
    this.#isOpen = false;
    this.#write(frame);
    this.#execution.stop();
  }

  #scheduleSend(): void {
    if (this.#sendIsDue) return;
    this.#sendIsDue = true;
    this.#setup.clock.defer(this.#sendWaiting);
  }

  /** What was answered in one turn leaves together. */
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
    if (this.#lacksRoom && this.#flow.hasCapacity(this.#outBytes, 0)) {
      this.#lacksRoom = false;
      this.#execution.onCapacity();
    }
    this.#count();
    this.#flow.regulate(this.#isOpen, this.#decoder.announcedBytes > 0);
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

  /** Whether so much, or anything at all, may be read from the store for this client. */
  #hasCapacity(replyBytes?: number): boolean {
    const hasCapacity = this.#flow.hasCapacity(this.#outBytes, replyBytes);
    if (!hasCapacity) this.#lacksRoom = true;
    return hasCapacity;
  }

  #count(): void {
    const startedBytes = this.#isOpen ? this.#decoder.announcedBytes : 0;
    this.#flow.count(startedBytes, this.#requestBytes, this.#outBytes);
  }
}

const protocolFault = (message: string) =>
  ({ code: 'PROTOCOL', message, outcome: 'not-applied', retryable: false, leaderId: null }) as const;
