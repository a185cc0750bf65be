import { createPrng } from '#dist/base/prng.js';
import { CoreNode } from '#dist/replication/raft/core-node.js';
import { RawNode } from '#dist/replication/raft/raw-node.js';
import { Requests } from '#dist/replication/replica/requests/requests.js';
import { Deadlines } from '#dist/replication/replica/time/log-time.js';
import { Collection } from '#dist/state/redis/collection.js';
import { Database } from '#dist/state/redis/database.js';
import { RedisExecutor } from '#dist/state/redis/executor.js';
import { PubSub } from '#dist/state/redis/pubsub.js';
import { RecentValues } from '#dist/state/values/recent-values.js';
import { RedisState } from '#dist/state/redis/state.js';
import { portCommands } from '#dist/server/protocols/redis/dispatch.js';
import { RedisClient, type PortCommand } from '#dist/server/protocols/redis/redis-client.js';
import { Polls } from '#dist/server/service/redis/polls.js';
import { Subscriptions } from '#dist/server/service/redis/subscriptions.js';
import { Waiters } from '#dist/server/service/redis/waiters.js';
import { Service } from '#dist/server/service/service.js';
import { redisWorld as world } from '../redis/world.ts';
import { scenarios } from '#dist/verification/sim/scenarios/index.js';
import type { Scenario } from '#dist/verification/sim/scenarios/scenario.js';
import { patch, patchGetter, type Undo } from './patch.ts';
import type { Sabotage } from './sabotage.ts';

const scenario = (name: string): Scenario => scenarios.find((each) => each.name === name) as Scenario;

const skipBarrier = (): Undo =>
  patch(Service.prototype, 'read', (read) => {
    return function (this: Service, principal, deadlineMs, done, isStale) {
      read.call(this, principal, deadlineMs, done, isStale === true || principal !== this.self);
    };
  });

/** Injects a bug only into the decision whether a read is answered at once. */
const inLoneReads = (inject: () => Undo) => (): Undo =>
  patch(Requests.prototype, 'readAtOnce', (readAtOnce) => {
    return function (this: Requests<unknown>, sender) {
      const undo = inject();
      try {
        return readAtOnce.call(this, sender);
      } finally {
        undo();
      }
    };
  });

const replyToUnknownOutcome = (): Undo =>
  patch(RedisClient.prototype, 'encode', (encode) => {
    return function (this: RedisClient, result) {
      return encode.call(this, result) ?? '-TRYAGAIN the request timed out\r\n';
    };
  });

const keepSubscribers = (): Undo =>
  patch(PubSub.prototype, 'load', (load) => {
    return function (this: PubSub) {
      this.onLoad = () => undefined;
      load.call(this);
    };
  });

const mixUpReplies = (): Undo =>
  patch(Service.prototype, 'write', (write) => {
    return function (this: Service, ops, deadlineMs, done, ...rest) {
      const reversed: typeof done = (outcome) =>
        done(
          outcome.ok && ops[0]?.op === 'redis'
            ? { ...outcome, results: outcome.results.toReversed() }
            : outcome,
        );
      write.call(this, ops, deadlineMs, reversed, ...rest);
    };
  });

/** Injected bugs in the Redis port and its state. */
export const redisSabotages: readonly Sabotage[] = [
  { name: 'answer Redis reads without a read barrier', seedsMax: 10, world, apply: skipBarrier },
  {
    name: 'answer Redis reads before the log is replayed',
    seedsMax: 1,
    scenario: scenario('RedisReadsAfterRestart'),
    apply: skipBarrier,
  },
  {
    name: 'answer Redis reads on a deposed leader',
    seedsMax: 1,
    scenario: scenario('RedisReadsOnDeposedLeader'),
    apply: skipBarrier,
  },
  {
    name: 'answer a lone read on a leader without a lease',
    seedsMax: 1,
    scenario: scenario('LoneReadOnDeposedLeader'),
    apply: () =>
      patch(RawNode.prototype, 'confirmsAlone', () => {
        return function (this: RawNode) {
          return this.role === 'leader';
        };
      }),
  },
  {
    name: 'answer a lone read although a key is due to expire',
    seedsMax: 1,
    scenario: scenario('LoneReadAfterExpiry'),
    apply: inLoneReads(() => patchGetter(Deadlines.prototype, 'dueInMs', () => () => Infinity)),
  },
  {
    name: 'answer a lone read before the committed entries are applied',
    seedsMax: 1,
    scenario: scenario('LoneReadBehindCommit'),
    apply: inLoneReads(() => patchGetter(CoreNode.prototype, 'commitIndex', () => () => 0)),
  },
  {
    name: 'answer a Redis poll as a read although its key exists behind the read barrier',
    seedsMax: 10,
    world,
    apply: () =>
      patch(Polls.prototype, 'findsNothing', (findsNothing) => {
        const guessed = new WeakSet<object>();
        return function (this: Polls, request, mayBlock) {
          if (findsNothing.call(this, request, mayBlock)) guessed.add(request);
          return guessed.has(request);
        };
      }),
  },
  {
    name: 'answer a Redis poll on a deposed leader',
    seedsMax: 1,
    scenario: scenario('RedisPollsOnDeposedLeader'),
    apply: skipBarrier,
  },
  { name: 'return a Redis error for an unknown outcome', seedsMax: 10, world, apply: replyToUnknownOutcome },
  {
    name: 'return a Redis error for a write that a follower has forwarded',
    seedsMax: 1,
    scenario: scenario('RedisClosesOnUnknownOutcome'),
    apply: replyToUnknownOutcome,
  },
  {
    name: "swap the replies of a Redis client's pipeline",
    seedsMax: 1,
    scenario: scenario('RedisRepliesReachTheirClients'),
    apply: mixUpReplies,
  },
  {
    name: 'execute a Redis pipeline in reverse order',
    seedsMax: 10,
    world,
    apply: () =>
      patch(Service.prototype, 'write', (write) => {
        return function (this: Service, ops, deadlineMs, done, ...rest) {
          if (ops[0]?.op !== 'redis') return write.call(this, ops, deadlineMs, done, ...rest);
          const reversed: typeof done = (outcome) =>
            done(outcome.ok ? { ...outcome, results: outcome.results.toReversed() } : outcome);
          write.call(this, ops.toReversed(), deadlineMs, reversed, ...rest);
        };
      }),
  },
  {
    name: 'leave a MULTI block open after DISCARD',
    seedsMax: 1,
    scenario: scenario('RedisDiscardEndsMulti'),
    apply: () =>
      patch(
        portCommands.find(({ name }) => name === 'discard') as PortCommand,
        'run',
        (run) => (client, args) => {
          const { transaction } = client;
          const reply = run(client, args);
          client.transaction = transaction;
          return reply;
        },
      ),
  },
  {
    name: 'run a MULTI block whose watched key has changed',
    seedsMax: 10,
    world,
    apply: () =>
      patch(RedisExecutor.prototype, 'run', (run) => {
        return function (this: RedisExecutor, request) {
          return run.call(this, { ...request, watched: request.watched && [] });
        };
      }),
  },
  {
    name: 'pop twice for a blocked client that is woken',
    seedsMax: 10,
    world,
    apply: () =>
      patch(Service.prototype, 'write', (write) => {
        const seen = new WeakSet<object>();
        return function (this: Service, ops, deadlineMs, done, ...rest) {
          const request = ops[0]?.op === 'redis' ? ops[0].request : null;
          const hasTimeout = request?.commands[0]?.at(-1) !== '0';
          if (request !== null && seen.has(request) && hasTimeout)
            write.call(this, ops, deadlineMs, () => undefined, ...rest);
          if (request !== null) seen.add(request);
          write.call(this, ops, deadlineMs, done, ...rest);
        };
      }),
  },
  {
    name: 'never wake a blocked Redis client',
    seedsMax: 10,
    world: { ...world, servers: 1, rates: {}, faultMs: 1_000 },
    apply: () =>
      patch(Waiters.prototype, 'wait', (wait) => {
        return function (this: Waiters, waiter) {
          return wait.call(this, waiter, Infinity);
        };
      }),
  },
  {
    name: "write a collection's pages only when it first gets some",
    seedsMax: 10,
    world,
    apply: () =>
      patch(Collection.prototype, 'encode', (encode) => {
        return function (this: Collection) {
          if (this.id !== 0) this.writePages = () => undefined;
          return encode.call(this);
        };
      }),
  },
  {
    name: 'cache the values of all files by their offsets alone',
    seedsMax: 10,
    world,
    apply: () =>
      patch(
        RecentValues.prototype,
        'nameOf',
        () =>
          ({ offset }) =>
            String(offset),
      ),
  },
  {
    name: 'reuse the ids of collections after a restart',
    seedsMax: 10,
    scenario: scenario('RedisCrashesAroundSnapshots'),
    apply: () =>
      patch(RedisState.prototype, 'load', (load) => {
        return function (this: RedisState) {
          load.call(this);
          this.pages.lastId = 0;
        };
      }),
  },
  {
    name: "seed the random choices of Redis commands from the server's own state",
    seedsMax: 10,
    world: { ...world, redisWorkload: 'generated' },
    apply: () => {
      const shared = createPrng(1);
      return patchGetter(Database.prototype, 'random', () => () => shared);
    },
  },
  {
    name: 'keep Redis subscribers when a snapshot skips their messages',
    seedsMax: 1,
    scenario: scenario('RedisSnapshotSkipsEntries'),
    apply: keepSubscribers,
  },
  {
    name: 'drop every tenth published message',
    seedsMax: 10,
    world,
    apply: () =>
      patch(Subscriptions.prototype, 'publishLocally', (publish) => {
        return function (this: Subscriptions, message) {
          if (!message.payload.endsWith('7')) publish.call(this, message);
        };
      }),
  },
];
