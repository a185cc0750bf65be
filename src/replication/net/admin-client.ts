import { isIP } from 'node:net';
import { decoded, invalid, KvraftError } from '../../common/errors.ts';
import { FRAME_HEADER_BYTES, packFrame } from '../../common/frame.ts';
import { Introduction } from './introduction.ts';
import { unpack } from '../../common/msgpack.ts';
import { timerDelay } from '../../base/node-clock.ts';
import { netLimits } from './net-limits.ts';
import { FramedSocket } from './tcp-framed-socket.ts';
import { addressText, dial, unansweredText, type Address, type Impatience } from './tcp-sockets.ts';

/** A server responded on its peer port (LogPort), but one side rejected the handshake. */
export class Unwelcome extends KvraftError {}

export interface AdminAddress extends Address {
  /** Covers connecting, sending and receiving. The DNS lookup, which may be slow, has its own timeout. */
  readonly timeoutMs: number;
  readonly impatience?: Impatience | undefined;
}

/**
 * Sends an admin request to a server's peer port (LogPort). Rejects with `UNREACHABLE`, `TIMEOUT`, `PROTOCOL`
 * if the peer is not kvraft, or `INVALID_ARGUMENT` if the request is too large. Once the request has been
 * sent, the outcome of any failure is `unknown`.
 */
export async function askAdmin(address: AdminAddress, request: unknown): Promise<unknown> {
  const frame = packFrame(request);
  if (frame.length - FRAME_HEADER_BYTES > netLimits.adminRequestBytesMax) {
    throw invalid('the request is too large');
  }
  if (address.network !== undefined) return address.network(address, request, address.timeoutMs);
  return ask(address, frame);
}

function ask(address: AdminAddress, request: Buffer): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const name = `the server at ${addressText(address)}`;
    let introduction: Introduction;
    let asked = false;
    const end = (result: unknown): void => {
      resolve(result);
      socket.destroy(null);
    };
    const fail = (code: 'UNREACHABLE' | 'TIMEOUT' | 'PROTOCOL', fault: string, cause?: unknown): void => {
      const outcome = asked ? 'unknown' : 'not-applied';
      reject(new KvraftError(code, `${name}: ${fault}`, { outcome, retryable: code !== 'PROTOCOL', cause }));
      socket.destroy(null);
    };
    const refuse = (code: 'UNREACHABLE' | 'PROTOCOL', reason: string): void => {
      reject(new Unwelcome(code, `${name}: ${reason}`, { retryable: code !== 'PROTOCOL' }));
      socket.destroy(null);
    };
    const onAnswer = (payload: Buffer): void => {
      const answer = introduction.onFrame(payload);
      if (answer === null) return;
      if (answer.kind === 'refused') return refuse('UNREACHABLE', `handshake rejected: ${answer.reason}`);
      if (answer.kind === 'unfit') return refuse('PROTOCOL', answer.reason);
      if (answer.kind !== 'welcome' && answer.kind !== 'short-welcome')
        return refuse('PROTOCOL', 'unexpected handshake response');
      asked = true;
      socket.frameBytesMax = netLimits.adminResponseBytesMax;
      socket.send(request);
    };
    const connection = dial(address);
    const socket = new FramedSocket(connection, netLimits.helloBytesMax, {
      onFrame(payload) {
        const fault = decoded(() => (asked ? end(unpack(payload)) : onAnswer(payload)));
        if (fault instanceof KvraftError) socket.destroy(fault);
      },
      onClose(error) {
        if (error instanceof KvraftError) return fail('PROTOCOL', error.message, error);
        if (asked) return fail('UNREACHABLE', 'connection closed without a response', error);
        fail('UNREACHABLE', unansweredText(error), error);
      },
    });
    connection.once('connect', () => {
      introduction = new Introduction(socket, { kind: 'admin' }, address.secret ?? null);
    });
    address.impatience?.(connection, (reason) => {
      reject(reason);
      socket.destroy(null);
    });
    const limitTime = (): void =>
      AbortSignal.timeout(timerDelay(address.timeoutMs)).addEventListener('abort', () =>
        fail('TIMEOUT', 'timed out waiting for a response'),
      );
    if (isIP(address.host) === 0) connection.once('lookup', limitTime);
    else limitTime();
  });
}
