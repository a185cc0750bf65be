import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { nodeClock } from '../base/node-clock.ts';
import { allFeatures, encodeWelcome, feature } from '../api/rpc/rpc-handshake.ts';
import { encodeReply, parseReply } from '../api/rpc/rpc-replies.ts';
import { encodeRequest } from '../api/rpc/rpc-requests.ts';
import type { CredentialsProvider } from './credentials.ts';
import type { StreamHandler } from './dial.ts';
import type { LinkReply } from './pending-requests.ts';
import { Link } from './link.ts';

/** A link under test, with its stream, the events it reported and the bytes it wrote. */
class Opened {
  readonly events: string[] = [];
  readonly written: Uint8Array[] = [];
  stream: StreamHandler | null = null;
  readonly link: Link;

  constructor(credentials: CredentialsProvider | null = null, loginLeaderlessTicksMax?: number) {
    this.link = this.#open(credentials, loginLeaderlessTicksMax);
  }

  readonly #open = (credentials: CredentialsProvider | null, loginLeaderlessTicksMax?: number) =>
    new Link({
      server: {
        address: { host: 'far', port: 8000 },
        id: null,
        isGiven: true,
        failures: 0,
        retryAtMs: 0,
        lastError: null,
      },
      dial: (_address, handler) => {
        this.stream = handler;
        return { write: (bytes) => void this.written.push(bytes), close: () => this.stream?.closed(null) };
      },
      clock: nodeClock,
      clusterId: '',
      credentials,
      loginLeaderlessTicksMax,
      handler: {
        welcomed: () => this.events.push('welcome'),
        closed: (_link, { message }) => this.events.push(message),
        leaderHint: () => undefined,
        serversChanged: () => undefined,
      },
    });
}

const welcome = (features: number, leaderId: number | null = 0): Buffer => {
  const server = { clusterId: 'ab'.repeat(16), serverId: 0, leaderId, servers: [] };
  return encodeWelcome({ features, ...server, keyBytesMax: 250, valueBytesMax: 1_000 });
};

test('the error for an unreachable host includes the reason for each of its addresses', () => {
  const { link, stream, events } = new Opened();
  const faults = ['connect ETIMEDOUT 192.0.2.1:8000', 'connect ENETUNREACH 2001:db8::1:8000'];
  stream?.closed(new AggregateError(faults.map((fault) => new Error(fault))));
  assert.deepEqual(events, [`server far:8000 is unreachable: ${faults.join(', ')}`]);
  assert.ok(link.isIdle);
});

test('a server that lacks a feature of release 6 is refused once, with the remedy', () => {
  const ofRelease6 = allFeatures & ~feature.replacingRestores;
  const eventsWith = (features: number): string[] => {
    const { stream, events } = new Opened();
    stream?.received(welcome(features));
    return events;
  };
  assert.deepEqual(eventsWith(ofRelease6), ['welcome']);
  for (const features of [0, ofRelease6 & ~feature.backupNotes])
    assert.match(eventsWith(features).join('\n'), /^server far:8000 runs .* upgrade to 0\.6\.0 first.*$/);
});

test('a request that the server is too old for fails with UNSUPPORTED_VERSION', async () => {
  const get = { type: 'get', stale: false, keys: ['k'] } as const;
  const history = { type: 'history', key: 'k', before: 0, changesMax: 1 } as const;
  for (const [request, message, code] of [
    [history, 'unknown request type 25', 'UNSUPPORTED_VERSION'],
    [{ ...get, past: { version: 9 } }, 'no such version', 'INVALID_ARGUMENT'],
  ] as const) {
    const { link, stream } = new Opened();
    stream?.received(welcome(allFeatures));
    const reply = await new Promise<LinkReply<unknown>>((resolve) => {
      const id = link.send(request, parseReply.done, resolve);
      const error = { code: 'INVALID_ARGUMENT', message, retryable: false, leaderId: null };
      stream?.received(encodeReply.error(id, { ...error, outcome: 'not-applied' }));
    });
    assert.equal(reply.kind === 'error' && reply.error.code, code, message);
  }
});

test('the link logs in before it is ready', async () => {
  const token = { token: 'kvraft_1_x' };
  const { stream, events, written } = new Opened((done) => done(token));
  stream?.received(welcome(allFeatures));
  await setImmediate();
  assert.deepEqual(written.at(-1), encodeRequest(1, { type: 'login', ...token }));
  assert.deepEqual(events, []);
  stream?.received(encodeReply.done(1));
  assert.deepEqual(events, ['welcome']);
});

test('a caller that needs no leader can wait for a slow login', () => {
  const { link, stream, events } = new Opened((done) => done({ token: 'kvraft_1_x' }), 50);
  stream?.received(welcome(allFeatures, null));
  for (let tick = 0; tick < 40; tick++) {
    link.tick();
    stream?.received(encodeReply.ping(tick + 2, null));
  }
  stream?.received(encodeReply.done(1));
  assert.deepEqual(events, ['welcome']);
});

test('a stalled login closes the connection with the reason', () => {
  for (const [provide, why] of [
    [(done) => done({ token: 'kvraft_1_x' }), /has no leader/],
    [() => undefined, /the credentials function timed out/],
  ] satisfies [CredentialsProvider, RegExp][]) {
    const { link, stream, events } = new Opened(provide);
    stream?.received(welcome(allFeatures, null));
    for (let tick = 0; tick < 200 && events.length === 0; tick++) {
      link.tick();
      // Reply to the ping, without a leader.
      stream?.received(encodeReply.ping(tick + 2, null));
    }
    assert.match(events.join(), why);
  }
});
