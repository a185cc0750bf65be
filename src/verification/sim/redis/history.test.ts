import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RedisHistory, type Operation, type Request } from './history.ts';
import { MessageLog } from './message-log.ts';
import type { Reply } from './resp-client.ts';

/** Commands separated by commas form a MULTI block. An undefined reply is an unknown outcome. */
type Step = readonly [commands: string, reply: Reply | undefined, watch?: string];

/** Checks pipelines that run one after another. */
function isLegal(...pipelines: readonly (readonly Step[])[]): boolean {
  const history = new RedisHistory();
  for (const [at, steps] of pipelines.entries()) {
    const earlier: Operation[] = [];
    for (const [text, reply, watch] of steps) {
      const commands = text.split(', ').map((command) => command.split(' '));
      const request: Request = {
        form: commands.length > 1 ? 'multi' : 'command',
        commands,
        ...(watch && { watch }),
      };
      const operation = {
        ...request,
        client: 'client',
        callMs: 2 * at,
        returnMs: Infinity,
        after: [...earlier],
      };
      earlier.push(operation);
      history.call(operation);
      if (reply === undefined) history.unknown(operation);
      else history.answered(operation, reply, 2 * at + 1);
    }
  }
  const verdict = history.check();
  assert.notEqual(verdict, 'unknown');
  return verdict === 'ok';
}

test('a pop with an unknown outcome takes at most one element, at any later time', () => {
  const start: Step[][] = [[['rpush q a b c', 3]], [['blpop q 0', undefined]], [['llen q', 3]]];
  assert.ok(isLegal(...start, [['lpop q', 'a']]));
  assert.ok(isLegal(...start, [['lpop q', 'b']]));
  assert.ok(!isLegal(...start, [['lpop q', 'c']]));
  assert.ok(!isLegal(...start, [['lpop q', 'a']], [['lpop q', 'a']]));
  assert.ok(!isLegal(...start, [['blpop q 1', null]]));
});

test('the commands of a pipeline take effect in order, also if their outcomes are unknown', () => {
  // prettier-ignore
  assert.ok(!isLegal([['rpush q a', 2], ['rpush q b', 1]]));
  // prettier-ignore
  const lost: Step[] = [['rpush q a', undefined], ['rpush q b', undefined]];
  assert.ok(isLegal(lost, [['lrange q 0 -1', ['a', 'b']]]));
  assert.ok(!isLegal(lost, [['lrange q 0 -1', ['b', 'a']]]));
});

test('a MULTI block is atomic, and runs exactly if its watched key is unchanged', () => {
  assert.ok(!isLegal([['rpush q a, rpush q b', undefined]], [['llen q', 1]]));
  const watch: Step[][] = [[['rpush q a', 1]], [['watch q', '+OK', 'w']]];
  const change: Step[][] = [[['rpush q b', 2]], [['rpop q', 'b']]];
  const exec = (reply: Reply): Step[] => [['lpop q, llen q', reply, 'w']];
  assert.ok(isLegal(...watch, exec(['a', 0])));
  assert.ok(!isLegal(...watch, exec(null)));
  assert.ok(isLegal(...watch, ...change, exec(null)));
  assert.ok(!isLegal(...watch, ...change, exec(['a', 0])));
});

/** Publishes four messages, of which the last two are concurrent, and checks subscribers that received some of them. */
function checkMessages(...received: readonly (readonly number[])[]): string {
  const log = new MessageLog();
  const messages = [2, 4, 6, 6].map((callMs) =>
    Object.assign(log.publish(callMs, {}), { returnMs: callMs + 1 }),
  );
  for (const numbers of received) {
    const subscription = Object.assign(log.subscribe('s', 0), { confirmedMs: 1 });
    for (const number of numbers) subscription.payloads.push(messages[number]?.payload ?? 'other');
  }
  return log.check() ?? 'ok';
}

test('subscribers receive one sequence of messages, without gaps or duplicates', () => {
  assert.equal(checkMessages([0, 1, 3, 2], [0, 1], []), 'ok');
  assert.match(checkMessages([0, 2]), /missed message1/);
  assert.match(checkMessages([0, 0]), /twice/);
  assert.match(checkMessages([1, 0]), /received message0 after message1/);
  assert.match(checkMessages([0, 9]), /not published/);
  assert.match(checkMessages([0, 1, 2, 3], [0, 1, 3, 2]), /and another/);
});
