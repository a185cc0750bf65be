import { assert } from '#dist/base/assert.js';
import type { Prng } from '#dist/base/prng.js';
import { GuardedStore, passwordHash } from '../support/server/service/access/guarded-store.ts';
import { Admission } from '#dist/server/listeners/admission.js';
import type { ClientConnection } from '#dist/server/listeners/client-connection.js';
import { connectMemcached } from '#dist/server/protocols/memcached/memcached-connection.js';
import { MemcachedStats } from '#dist/server/protocols/memcached/memcached-stats.js';
import { packet } from '../support/server/protocols/memcached/wire/memcached-binary.ts';
import { memcachedLimits } from '#dist/server/protocols/memcached/wire/memcached-requests.js';
import { FakeStream, ManualClock } from '../support/server/protocols/text/connection.ts';
import { TextConnection } from '#dist/server/protocols/text/text-connection.js';
import { textDialects } from '#dist/server/protocols/text/wire/text-dialects.js';
import { textRequestLimits } from '#dist/server/protocols/text/wire/text-requests.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';
import { pick, chunks } from './choices.ts';
import type { FuzzProtocol } from './fuzz.ts';
import { BinaryInput } from './memcached-binary-input.ts';
import { MemcachedInput } from './memcached-input.ts';
import { TextInput } from './text-input.ts';

/** The initial keys. The user `app` can write the first and read the second, and has no access to the third. */
const seeds = { a: 'may-change', b: 'may-read', c: 'may-not-see' } as const;

/** A small limit, so that short inputs exceed it. */
const skippedBytesMax = 1_000;
const linesOfMemcached = { ...memcachedLimits, skippedBytesMax };
const linesOfText = { ...textRequestLimits, skippedBytesMax };

interface Language {
  readonly input: (prng: Prng) => string;
  /** Builds a login request with the given password. */
  readonly login: (password: string) => string;
}

const languages: Readonly<Record<'memcached' | 'packets' | 'text', Language>> = {
  memcached: {
    input: (prng) => new MemcachedInput(prng, linesOfMemcached).stream().input,
    login: (password) => `set auth 0 0 ${password.length + 4}\r\napp ${password}\r\n`,
  },
  packets: {
    input: (prng) => new BinaryInput(prng, linesOfMemcached).stream().input,
    login: (password) => packet(0x21, { key: 'PLAIN', value: `\0app\0${password}` }),
  },
  text: {
    input: (prng) => new TextInput(prng, linesOfText).stream(),
    login: (password) => `auth app ${password}\r\n`,
  },
};

/** A server that requires authentication, and one connection to it. */
class Stage {
  readonly clock = new ManualClock();
  readonly store = new GuardedStore(this.clock);
  readonly stream = new FakeStream();
  readonly connection: ClientConnection;

  constructor(language: keyof typeof languages) {
    const { store, clock, stream } = this;
    store.change(
      { action: 'set-role', role: 'app', grants: { read: ['b'], write: ['a'], manage: [] } },
      { action: 'set-user', user: 'app', password: passwordHash('word') },
    );
    const ops = Object.entries(seeds).map(
      ([key, value]) =>
        ({ op: 'set', key, value: Buffer.from(value), flags: 0, ttlMs: 0, when: 'always' }) as const,
    );
    store.service.write(ops, Infinity, () => undefined);
    this.pass();
    const admission = new Admission({ clock });
    const setup = {
      ...{ service: store.service, clock, admission },
      settings: requestSettings({ requestTimeoutMs: Infinity }),
      inFlightBytesMax: 100_000,
      unsentBytesMax: 10_000,
    };
    this.connection =
      language === 'text'
        ? new TextConnection(
            { ...setup, dialect: textDialects.kvraft, redirects: null, requestLimits: linesOfText },
            stream,
          )
        : connectMemcached(
            {
              ...setup,
              requestLimits: linesOfMemcached,
              stats: new MemcachedStats({
                general: () => [],
                settings: () => [],
                evictions: () => 0,
                items: () => 3,
              }),
            },
            stream,
          );
    assert(admission.join(this.connection), 'the connection must be admitted');
  }

  /** Advances the clock enough for a short chain of callbacks to run. */
  pass(): void {
    for (let turns = 0; turns < 10; turns++) this.clock.advance(1);
  }

  /** Half-closes and waits for all replies. Replies to wrong passwords are delayed. */
  finish(): void {
    if (!this.stream.ended) this.connection.ended();
    for (let turns = 0; !this.stream.ended; turns++) {
      assert(turns < 1_000, 'every request must be answered');
      this.pass();
      this.clock.advance(1_000);
    }
  }
}

function play(prng: Prng): void {
  const name = pick(prng, ['memcached', 'packets', 'text'] as const);
  const { input, login } = languages[name];
  const stage = new Stage(name);
  const { store, stream, connection } = stage;
  const isKnown = prng.chance(0.7);
  const text = `${login(isKnown ? 'word' : 'guess')}${input(prng)}${prng.chance(0.3) ? login('guess') : ''}${input(prng)}`;
  for (const chunk of chunks(prng, Buffer.from(text, 'latin1'))) {
    if (!stream.ended) connection.received(chunk);
    if (prng.chance(0.3)) stage.pass();
    if (prng.chance(0.02)) store.change({ action: 'set-user', user: 'app', roles: [] });
  }
  stage.finish();
  const seen = stream.received;
  const quotedInput = JSON.stringify(text);
  const kept = isKnown ? (['b', 'c'] as const) : (['a', 'b', 'c'] as const);
  for (const key of kept) assert(store.valueOf(key) === seeds[key], `${key} was changed by ${quotedInput}`);
  assert(!seen.includes(seeds.c), `a forbidden value was returned for ${quotedInput}`);
  assert(
    isKnown || !seen.includes(seeds.b),
    `a value was returned to an unauthenticated client: ${quotedInput}`,
  );
  const { entries } = store.machine.range({ start: '', end: null, limit: 100, bytesMax: Infinity });
  const others = entries.filter(({ key }) => !key.startsWith('a') && !Object.hasOwn(seeds, key));
  assert(others.length === 0, `${others[0]?.key} was created by ${quotedInput}`);
}

export const usersProtocol: FuzzProtocol = {
  name: 'users',
  about: 'the text and memcached protocols with authentication: no user exceeds their permissions',
  run: play,
};
