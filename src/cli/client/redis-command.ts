import { InvalidArgumentError, type Command } from 'commander';
import {
  answerJson,
  call,
  DATABASES,
  fromJson,
  ReplyError,
  type RedisReply,
} from '../../api/collections/commands.ts';
import { bytesOf } from '../../base/byte-strings.ts';
import { lineText } from '../../base/escape.ts';
import { jsonOption } from './arguments.ts';
import { redisOf } from '../../client/collections.ts';
import type { ClientSession } from './session.ts';

export function registerRedis(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('redis'))
    .summary('run a Redis command')
    .description('run a Redis data command exactly once; the cluster needs no RedisPort')
    .argument('<command...>', 'the command and its arguments, such as HSET user:1 name Ada')
    .option('--db <number>', 'the Redis database', parseDatabase, 0)
    .addOption(jsonOption())
    .addHelpText(
      'after',
      '\nThe Redis key k of database 0 is the key redis/0/k. Blocking commands return at' +
        '\nonce. Put -- before the command if an argument looks like an option.',
    )
    .action(
      (words: string[], { db, json }: { readonly db: number; readonly json?: true }, command: Command) =>
        session.run(command, async (client, signal) => {
          const [answer = null] = await call(redisOf(client, signal).send, db, words.map(fromJson));
          return session.write(json ? `${JSON.stringify(answerJson(answer))}\n` : linesOf(answer));
        }),
    );
}

export function parseDatabase(text: string): number {
  if (/^\d+$/.test(text) && Number(text) < DATABASES) return Number(text);
  throw new InvalidArgumentError(`expected a database from 0 to ${DATABASES - 1}`);
}

/** One line for each item of an array. Nested arrays are flattened into fields that are separated by tabs. */
const linesOf = (answer: RedisReply): string =>
  (Array.isArray(answer) ? answer : [answer]).map((item: RedisReply) => `${fieldsOf(item)}\n`).join('');

function fieldsOf(answer: RedisReply): string {
  if (answer instanceof ReplyError) return fieldsOf(answer.message);
  if (answer === null) return '(nil)';
  return typeof answer === 'object' ? answer.map(fieldsOf).join('\t') : lineText(bytesOf(String(answer)));
}
