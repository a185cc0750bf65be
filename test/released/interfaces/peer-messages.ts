import * as fc from 'fast-check';
import type * as Handshake from '#dist/replication/net/handshake.js';
import type * as PeerCodec from '#dist/replication/net/peer-codec.js';
import { messageOfType, messageTypes } from '../../support/replication/net/peer-messages.ts';
import type { PeerIdentity } from '#dist/replication/net/transport.js';
import { moduleOf } from '../../support/built-module.ts';
import type { Interface } from './interface.ts';

/** A frame in hexadecimal, including its header. */
type Frame = { readonly hello: string } | { readonly answer: string } | { readonly message: string };

const HEADER_BYTES = 8;
/** Large enough for a message with a value in every field. */
const BYTES_MAX = 120;
const identity: PeerIdentity = {
  clusterId: '00112233445566778899aabbccddeeff',
  member: 65_537,
  incarnation: '0123456789abcdef',
  release: 6,
  needs: { release: 6, version: '0.6.0' },
};
/** A development build of a later release. */
const draft: PeerIdentity = { ...identity, release: 8, draft: 1, needs: { release: 7, version: '0.7.0' } };
const place = { host: 'a.example', logPort: 9000, clients: ['kvraft:8000', 'http:8100'], isReplicated: true };
const peerProcess = { id: '0123456789abcdef', pid: 7 };
const history = {
  terms: [
    [1, 1],
    [4, 300],
  ],
  lastIndex: 400,
  leads: [65_537, 65_538],
} as const;
const offer = { keys: ['00112233445566aa'], nonce: Buffer.alloc(32, 7) };

/** Decodes each frame between servers and encodes it again, which must give the same bytes. */
export const peerMessages: Interface<Frame> = {
  name: 'peer-messages',
  users: 'rolling upgrades',
  async requests({ build }) {
    const { encodeHello, encodeProcess, encodeWelcome, encodeRefusal } = await moduleOf<typeof Handshake>(
      build,
      'replication/net/handshake.js',
    );
    const { MessageEncoder } = await moduleOf<typeof PeerCodec>(build, 'replication/net/peer-codec.js');
    return [
      ...(['control', 'bulk', 'standby'] as const).map((kind) => ({
        hello: hex(encodeHello({ kind, identity, expectServer: 2 })),
      })),
      { hello: hex(encodeHello({ kind: 'admin' })) },
      {
        hello: hex(
          encodeHello({ kind: 'control', identity: { ...identity, place }, expectServer: 2 }, offer),
        ),
      },
      { hello: hex(encodeHello({ kind: 'admin' }, offer)) },
      { answer: hex(encodeWelcome(identity)) },
      { answer: hex(encodeWelcome(draft)) },
      { answer: hex(encodeRefusal('a reason')) },
      { answer: hex(encodeRefusal('a reason', 3, 'cloned')) },
      { answer: hex(encodeProcess(peerProcess, { ...identity, isClone: true })) },
      ...[null, history].map((each) => ({ answer: hex(encodeProcess(peerProcess, identity, each)) })),
      ...(await Promise.all(
        messageTypes.map(async (type) => {
          const messages = await fc.sample(messageOfType(type), { seed: 1, numRuns: 100 });
          const frames = messages.map((message) => hex(...new MessageEncoder().encode(message)));
          const short = frames.filter(({ length }) => length <= 2 * BYTES_MAX);
          return { message: short.toSorted((a, b) => b.length - a.length)[0] ?? '' };
        }),
      )),
    ];
  },
  async open({ build }) {
    const { decodeAnswer, decodeHello, encodeHello, encodeProcess, encodeRefusal, encodeWelcome } =
      await moduleOf<typeof Handshake>(build, 'replication/net/handshake.js');
    const { decodeMessage, MessageEncoder } = await moduleOf<typeof PeerCodec>(
      build,
      'replication/net/peer-codec.js',
    );
    return {
      answer(frame) {
        if ('hello' in frame) {
          const hello = decodeHello(payloadOf(frame.hello));
          const { kind } = hello;
          return { kind, sent: 'offer' in hello && sentAs(frame.hello, encodeHello(hello, hello.offer)) };
        }
        if ('answer' in frame) {
          const answer = decodeAnswer(payloadOf(frame.answer));
          const { kind } = answer;
          if (kind === 'welcome') return { kind, sent: sentAs(frame.answer, encodeWelcome(answer.identity)) };
          if (kind === 'process') {
            const sender = { ...identity, isClone: answer.isClone };
            return {
              kind,
              sent: sentAs(frame.answer, encodeProcess(answer.process, sender, answer.history)),
            };
          }
          const isRefusal = kind === 'refused' || kind === 'cloned';
          return {
            kind,
            sent: isRefusal && sentAs(frame.answer, encodeRefusal(answer.reason, 3, kind)),
          };
        }
        const message = decodeMessage(payloadOf(frame.message));
        return { type: message.type, sent: sentAs(frame.message, ...new MessageEncoder().encode(message)) };
      },
    };
  },
};

const hex = (...parts: readonly Buffer[]): string => Buffer.concat(parts).toString('hex');

/** Compares the re-encoded frame with the received one, and returns it if they differ. */
function sentAs(received: string, ...parts: readonly Buffer[]): string {
  const sent = hex(...parts);
  return sent === received ? 'the same' : sent;
}

const payloadOf = (frame: string): Buffer => Buffer.from(frame, 'hex').subarray(HEADER_BYTES);
