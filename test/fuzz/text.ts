import { assert } from '#dist/base/assert.js';
import type { Prng } from '#dist/base/prng.js';
import { LeaderWatch } from '#dist/server/listeners/leader-watch.js';
import { Redirects } from '#dist/server/listeners/redirects.js';
import { makeServer, TestClient, type TestServer } from '../support/server/protocols/text/connection.ts';
import {
  textDialectNames,
  textDialects,
  type TextDialect,
} from '#dist/server/protocols/text/wire/text-dialects.js';
import { textRequestLimits, type TextRequestLimits } from '#dist/server/protocols/text/wire/text-requests.js';
import { pick, pickWeighted, chunks } from './choices.ts';
import type { FuzzProtocol } from './fuzz.ts';
import { TextInput } from './text-input.ts';
import { TextReference } from './text-reference.ts';

/** Small limits, so that short inputs exceed them. */
const fuzzLimits: TextRequestLimits = {
  ...textRequestLimits,
  keyBytesMax: 10,
  valueBytesMax: 50,
  lineBytesMax: 80,
  skippedBytesMax: 200,
};
const inFlightBytesMax = 1_500;
const unsentBytesMax = 500;
const serverBytesMax = 3_000;
/**
 * The most memory that a connection may hold. It exceeds the limits, which are checked only after a chunk is processed.
 */
const heldBytesMax = 40_000;

const ownId = 1;
const otherId = 2;
const address = { id: otherId, host: 'there', port: 8_102 };

/** The state shared by all connections of one input. */
interface Stage {
  readonly server: TestServer;
  readonly dialect: TextDialect;
  /** The current leader, or null if there is none. */
  leader: number | null;
}

function makeStage(dialect: TextDialect): Stage {
  const limits = { requestLimits: fuzzLimits, inFlightBytesMax, unsentBytesMax };
  const setup = { dialect, redirects: null as Redirects | null, ...limits };
  const server = makeServer(setup, serverBytesMax);
  const stage: Stage = { server, dialect, leader: ownId };
  const line = dialect.redirect?.(address);
  if (line !== undefined) {
    const watch = new LeaderWatch({ clock: server.clock, leader: () => stage.leader });
    const redirects = new Redirects({ watch, ownId, lines: new Map([[otherId, line]]) });
    Object.assign(server.setup, { redirects });
  }
  return stage;
}

/** Performs a random event between two chunks of the input. */
function happen(prng: Prng, { server }: Stage, { stream, connection }: TestClient): void {
  const { service } = server;
  pickWeighted(prng, [
    [3, () => service.writes.length > 0 && service.finishWrite()],
    [3, () => service.barriers.length > 0 && service.finishRead()],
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

/** Runs until every answerable request is answered and the client has read all replies. */
function settle({ server }: Stage, { stream, connection }: TestClient): void {
  stream.stalled = false;
  do {
    stream.drain(connection);
    server.service.finishAll();
    server.clock.advance(20);
  } while (
    server.service.writes.length + server.service.barriers.length > 0 ||
    stream.unsentBytes > 0 ||
    server.clock.isBusy
  );
}

function play(prng: Prng): void {
  const dialect = textDialects[pick(prng, textDialectNames)];
  const stage = makeStage(dialect);
  const { server } = stage;
  const leader = prng.chance(0.6) ? ownId : otherId;
  const redirect = leader === ownId ? null : (dialect.redirect?.(address) ?? null);
  stage.leader = prng.chance(0.8) ? leader : null;
  const input = new TextInput(prng, fuzzLimits).stream();
  const client = new TestClient(server);
  const { stream, connection } = client;
  const rest = chunks(prng, Buffer.from(input, 'latin1'));
  for (let chunk = rest.next(); !chunk.done;) {
    // A paused socket buffers its input. After the connection has ended, input is read and dropped.
    if (stream.paused && !stream.ended) {
      stage.leader = leader;
      settle(stage, client);
    } else {
      connection.received(chunk.value);
      chunk = rest.next();
    }
    assert(server.admission.inFlightBytes <= heldBytesMax, `holds ${server.admission.inFlightBytes} bytes`);
    happen(prng, stage, client);
  }
  stage.leader = leader;
  settle(stage, client);
  const expected = new TextReference(fuzzLimits, dialect, redirect).answer(input);
  expectSame(input, expected.replies, stream.received);
  assert(stream.ended === expected.closed, `the connection has ${stream.ended ? '' : 'not '}ended`);
  if (!stream.ended) connection.ended();
  assert(stream.ended, 'the connection must close when its client does');
  client.vanish();
  assert(server.admission.inFlightBytes === 0, 'a closed connection must hold no bytes');
  expectHealthy(stage);
}

/** Checks that a new connection is served normally. */
function expectHealthy(stage: Stage): void {
  stage.leader = ownId;
  const next = new TestClient(stage.server);
  next.send('delete sound noreply\r\nset sound 0 2\r\nok\r\nget sound\r\n');
  settle(stage, next);
  const isHealthy = /^OK \d+\r\nVALUE 2\r\nok\r\n$/.test(next.stream.received);
  assert(isHealthy, `a new connection received ${JSON.stringify(next.stream.received)}`);
  next.vanish();
}

/** Throws an error that includes the input if the replies differ from the expected ones. */
export function expectSame(input: string, expected: string, received: string): void {
  if (received === expected) return;
  const lines = [`input    ${JSON.stringify(input)}`, `expected ${JSON.stringify(expected)}`];
  throw new Error([...lines, `received ${JSON.stringify(received)}`].join('\n'));
}

export const textProtocol: FuzzProtocol = {
  name: 'text',
  about: 'the text protocol in all dialects, without sockets, compared with a reference implementation',
  run: play,
};
