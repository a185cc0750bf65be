import { EMPTY_FRAME, FRAME_HEADER_BYTES } from '../../common/frame.ts';
import { protocolError } from '../../common/errors.ts';
import { offerOf, sealsOf, type ClusterSecret, type SecretKey } from './cluster-secret.ts';
import {
  decodeAnswer,
  encodeHello,
  otherVersionReason,
  OUTDATED_REASON,
  PROTOCOL_VERSION,
  SHORT_VERSION,
  type HelloResponse,
  type Greeting,
} from './handshake.ts';
import type { FramedSocket } from './tcp-framed-socket.ts';

/** The result of a handshake. Only a peer gets `process`, which it must answer, or `cloned`. */
export type Outcome =
  | Exclude<HelloResponse, { readonly kind: 'challenge' | 'other-version' }>
  /** This side rejects the peer. */
  | { readonly kind: 'unfit'; readonly reason: string };

const unproven =
  'the peer does not have the required cluster secret: give it the same clusterSecretFile, and set "clusterSecretRequired": false everywhere until all servers have it';

/** The caller's part of the handshake. */
export class Introduction {
  readonly #socket: FramedSocket;
  readonly #isRequired: boolean;
  readonly #keys: readonly SecretKey[];
  readonly #version: number;
  readonly #hello: Buffer;

  /** Sends the hello. */
  constructor(socket: FramedSocket, greeting: Greeting, secret: ClusterSecret | null) {
    this.#socket = socket;
    this.#isRequired = secret?.isRequired ?? false;
    this.#keys = secret?.current() ?? [];
    this.#version = greeting.kind === 'admin' && secret === null ? SHORT_VERSION : PROTOCOL_VERSION;
    const hello = encodeHello(greeting, secret && offerOf(this.#keys));
    this.#hello = hello.subarray(FRAME_HEADER_BYTES);
    socket.send(hello);
  }

  /** Handles a frame from the callee. Returns null if the caller has nothing to do yet. Throws `PROTOCOL`. */
  onFrame(payload: Buffer): Outcome | null {
    const answer = decodeAnswer(payload);
    switch (answer.kind) {
      case 'challenge':
        this.#prove(answer.key, payload);
        return null;
      case 'process':
      case 'cloned':
      case 'welcome':
      case 'short-welcome':
        return this.#isRequired && !this.#socket.isSealed ? { kind: 'unfit', reason: unproven } : answer;
      case 'refused':
        return answer.version < this.#version ? { kind: 'unfit', reason: OUTDATED_REASON } : answer;
      case 'other-version':
        return { kind: 'unfit', reason: otherVersionReason(answer.version) };
    }
  }

  #prove(name: string, challenge: Buffer): void {
    const key = this.#keys.find((each) => each.name === name);
    if (key === undefined || this.#socket.isSealed)
      throw protocolError('unexpected authentication challenge');
    const { caller, called } = sealsOf(key, this.#hello, challenge);
    this.#socket.seal(caller, called);
    this.#socket.send(EMPTY_FRAME);
  }
}
