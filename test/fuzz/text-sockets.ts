import { once } from 'node:events';
import { connect } from 'node:net';
import { silentLogger } from '#dist/base/logger.js';
import { nodeClock } from '#dist/base/node-clock.js';
import type { Prng } from '#dist/base/prng.js';
import { Admission } from '#dist/server/listeners/admission.js';
import type { Listener } from '#dist/server/listeners/listener.js';
import { FakeService } from '../support/server/protocols/text/connection.ts';
import { textListener } from '#dist/server/protocols/text/text-listener.js';
import { textDialects } from '#dist/server/protocols/text/wire/text-dialects.js';
import { textRequestLimits } from '#dist/server/protocols/text/wire/text-requests.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';
import { chunks } from './choices.ts';
import type { FuzzProtocol } from './fuzz.ts';
import { expectSame } from './text.ts';
import { TextInput } from './text-input.ts';
import { TextReference } from './text-reference.ts';

const patienceMs = 10_000;
const dialect = textDialects.kvraft;

/** A listener whose store responds asynchronously. */
class Bench {
  readonly service = new FakeService();
  readonly listener: Listener;

  constructor() {
    const { service } = this;
    service.onWrite = () => nodeClock.defer(() => service.finishWrite());
    service.onRead = () => nodeClock.defer(() => service.finishRead());
    this.listener = textListener({
      service,
      clock: nodeClock,
      logger: silentLogger,
      admission: new Admission({ clock: nodeClock }),
      dialect,
      redirects: null,
      port: 0,
      host: '127.0.0.1',
      settings: requestSettings({ requestTimeoutMs: patienceMs }),
      rpc: null,
    });
  }
}

let bench: Bench | null = null;

async function started(): Promise<Bench> {
  if (bench === null) {
    bench = new Bench();
    await bench.listener.start();
  }
  return bench;
}

/** Sends the chunks, half-closes, and returns everything received until the server closes. */
async function exchange(port: number, stream: Iterable<Buffer>): Promise<string> {
  const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true, noDelay: true });
  const patience = nodeClock.setTimer(patienceMs, () =>
    socket.destroy(new Error('the server did not respond')),
  );
  let received = '';
  socket.on('data', (chunk) => (received += chunk.toString('latin1')));
  const ended = once(socket, 'end');
  await once(socket, 'connect');
  for (const chunk of stream) {
    if (!socket.write(chunk)) await once(socket, 'drain');
  }
  socket.end();
  await ended;
  patience.cancel();
  socket.destroy();
  return received;
}

export const textSocketsProtocol: FuzzProtocol = {
  name: 'text-sockets',
  about: 'the text protocol over real sockets, with the default limits',
  async run(prng: Prng): Promise<void> {
    const { service, listener } = await started();
    const input = new TextInput(prng, { ...textRequestLimits, skippedBytesMax: 5_000 }).stream();
    const received = await exchange(listener.port, chunks(prng, Buffer.from(input, 'latin1')));
    expectSame(input, new TextReference(textRequestLimits, dialect, null).answer(input).replies, received);
    service.reset();
  },
  async close(): Promise<void> {
    const { listener } = bench ?? {};
    bench = null;
    await new Promise<void>((resolve) => (listener === undefined ? resolve() : listener.stop(resolve)));
  },
};
