import { assert } from '#dist/base/assert.js';
import type { Prng } from '#dist/base/prng.js';
import { Admission } from '#dist/server/listeners/admission.js';
import type { ClientConnection } from '#dist/server/listeners/client-connection.js';
import {
  connectMemcached,
  type MemcachedConnectionSetup,
} from '#dist/server/protocols/memcached/memcached-connection.js';
import { MemcachedStats } from '#dist/server/protocols/memcached/memcached-stats.js';
import { FakeStream, ManualClock } from '../support/server/protocols/text/connection.ts';
import { memcachedLimits } from '#dist/server/protocols/memcached/wire/memcached-requests.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';
import { pickWeighted, chunks } from './choices.ts';
import type { FuzzProtocol } from './fuzz.ts';
import { MachineService } from '../support/server/service/machine-service.ts';
import { BinaryInput } from './memcached-binary-input.ts';
import { evilKey, MemcachedInput } from './memcached-input.ts';
import { expectSame } from './text.ts';

/** Small limits, so that short inputs exceed them. */
const requestLimits = {
  ...memcachedLimits,
  keyBytesMax: 12,
  valueBytesMax: 50,
  lineBytesMax: 80,
  keysLineBytesMax: 300,
  skippedBytesMax: 200,
};
/** The most memory that a connection may hold: its limits plus the cost of one input. */
const heldBytesMax = 60_000;

/** One server with one connection under test. */
class Stage {
  readonly service = new MachineService();
  readonly stream = new FakeStream();
  readonly connection: ClientConnection;
  readonly #admission: Admission;
  readonly #setup: MemcachedConnectionSetup;

  constructor() {
    const clock = new ManualClock();
    this.#admission = new Admission({ clock, inFlightBytesMax: 3_000 });
    this.#setup = {
      service: this.service,
      clock,
      admission: this.#admission,
      settings: requestSettings(),
      requestLimits,
      stats: new MemcachedStats({
        general: () => [],
        settings: () => [],
        evictions: () => 0,
        items: () => 0,
      }),
      inFlightBytesMax: 1_500,
      unsentBytesMax: 500,
    };
    this.connection = this.#connect(this.stream);
  }

  #connect(stream: FakeStream): ClientConnection {
    const connection = connectMemcached(this.#setup, stream);
    assert(this.#admission.join(connection), 'the connection must be admitted');
    return connection;
  }

  /** Runs until every request is answered and the client has read all replies. */
  settle(stream = this.stream, connection = this.connection): void {
    stream.stalled = false;
    do {
      stream.drain(connection);
      this.service.finishOne();
    } while (!this.service.isIdle || stream.unsentBytes > 0);
    stream.drain(connection);
  }

  /** Delivers the chunks as a socket would, calling `between` after each. */
  play(input: Iterable<Buffer>, between: () => void): void {
    for (const chunk of input) {
      while (this.stream.paused && !this.stream.ended) this.settle();
      if (!this.stream.ended) this.connection.received(chunk);
      assert(this.#admission.inFlightBytes <= heldBytesMax, `holds ${this.#admission.inFlightBytes} bytes`);
      between();
    }
    this.settle();
  }

  /** Checks that the old connection leaves nothing behind and that a new one is served normally. */
  expectHealthy(): void {
    if (!this.stream.ended) this.connection.ended();
    assert(this.stream.ended, 'the connection must close when its client does');
    this.#admission.leave(this.connection);
    this.connection.closed();
    assert(this.#admission.inFlightBytes === 0, 'a closed connection must hold no bytes');
    const stream = new FakeStream();
    const connection = this.#connect(stream);
    connection.received(Buffer.from('set sound 3 0 2\r\nok\r\nget sound\r\n'));
    this.settle(stream, connection);
    expectSame('', 'STORED\r\nVALUE sound 3 2\r\nok\r\nEND\r\n', stream.received);
  }
}

function happen(prng: Prng, { service, stream, connection }: Stage): void {
  pickWeighted(prng, [
    [4, () => service.finishOne()],
    [
      1,
      () => {
        stream.stalled = true;
      },
    ],
    [2, () => stream.drain(connection)],
    [2, () => undefined],
  ])();
}

/** Checks that the replies to randomly split and timed input equal those to the same input in one chunk. */
function play(prng: Prng, { input, isWhole }: ReturnType<MemcachedInput['stream']>): void {
  const bytes = Buffer.from(input, 'latin1');
  const whole = new Stage();
  whole.play([Buffer.from(bytes)], () => undefined);
  const cut = new Stage();
  cut.play(chunks(prng, bytes), () => happen(prng, cut));
  expectSame(input, whole.stream.received, cut.stream.received);
  assert(
    whole.stream.ended === cut.stream.ended,
    'whether the connection closes must not depend on how the input is split',
  );
  for (const stage of [whole, cut]) {
    if (isWhole)
      assert(stage.service.get(evilKey) === undefined, `a value was executed as a request: ${input}`);
    stage.expectHealthy();
  }
}

export const memcachedProtocol: FuzzProtocol = {
  name: 'memcached',
  about: 'the memcached text protocol, without sockets: the replies are the same however the input is split',
  run: (prng) => play(prng, new MemcachedInput(prng, requestLimits).stream()),
};

export const memcachedBinaryProtocol: FuzzProtocol = {
  name: 'memcached-binary',
  about: 'the memcached binary protocol, with the same checks',
  run: (prng) => play(prng, new BinaryInput(prng, requestLimits).stream()),
};
