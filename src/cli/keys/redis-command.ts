import type { Command } from 'commander';
import { answerJson, call, fromJson, ReplyError, type RedisReply } from '../../api/collections/commands.ts';
import { bytesOf } from '../../base/byte-strings.ts';
import { lineText } from '../../base/escape.ts';
import { jsonOption } from './arguments.ts';
import { redisOf } from '../../client/collections.ts';
import { databaseOption } from './key-naming.ts';
import type { ClientSession } from '../connection/session.ts';

export function registerRedis(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('redis'))
    .summary('run a Redis command')
    .description('run a Redis data command exactly once; the cluster needs no RedisPort')
    .argument('<command...>', 'the command and its arguments, such as HSET user:1 name Ada')
    .addOption(databaseOption('the Redis database').default(0))
    .addOption(jsonOption())
    .addHelpText(
      'after',
      '\nBlocking commands return at once. Put -- before the command if an argument' +
        '\nlooks like an option.',
    )
    .action(
      (words: string[], { db, json }: { readonly db: number; readonly json?: true }, command: Command) =>
        session.run(command, async (client, signal) => {
          const [answer = null] = await call(redisOf(client, signal).send, db, words.map(fromJson));
          return session.write(json ? `${JSON.stringify(answerJson(answer))}\n` : linesOf(answer));
        }),
    );
}

/** One line for each item of an array. Nested arrays are flattened into fields that are separated by tabs. */
const linesOf = (answer: RedisReply): string =>
  (Array.isArray(answer) ? answer : [answer]).map((item: RedisReply) => `${fieldsOf(item)}\n`).join('');

function fieldsOf(answer: RedisReply): string {
  if (answer instanceof ReplyError) return fieldsOf(answer.message);
  if (answer === null) return '(nil)';
  return typeof answer === 'object' ? answer.map(fieldsOf).join('\t') : lineText(bytesOf(String(answer)));
}
