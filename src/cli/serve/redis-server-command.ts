import type { Command } from 'commander';
import { REDIS_VERSION } from '../../api/redis/request.ts';
import { programVersion } from '../../common/program-version.ts';
import { imageLayout } from '../../operations/config/layout.ts';
import { serverExitCodes, withExitCodes } from '../program/help.ts';

const HELP = `
The arguments are those of Redis: a redis.conf, or - for standard input, and
then directives as flags, such as --port 6380 --requirepass secret. The data is
in the directory kvraft, in the working directory or in --dir.`;

export function registerRedisServer(program: Command): void {
  withExitCodes(program.command('redis-server'), serverExitCodes)
    .summary('replace a Redis server')
    .description("run a single server in the place of Redis or Valkey; its first start loads Redis's data")
    .usage('[redis.conf | -] [--directive value ...]')
    .argument('[arguments...]')
    .option('--write-back', "write the data to Redis's files, and exit")
    .option('--rdb-version [version]', 'with --write-back: 9 for Redis 6, 10 for 7.0, or 11')
    .option('--skip-unsupported', "load Redis's data without what kvraft cannot represent")
    .option('--use-data [choice]', 'choose between two states, when a message asks for it')
    .helpOption(false)
    .allowUnknownOption()
    .addHelpText('after', HELP)
    // The options are only for the help. Redis's rules apply to the arguments, of which any can be a password.
    .action((_arguments, _options, command: Command) => run(program.args.slice(1), command));
}

async function run(args: readonly string[], command: Command): Promise<void> {
  const [first = ''] = args;
  if (['-h', '--help'].includes(first)) command.help();
  // Scripts read the version of Redis after `v=`.
  if (['-v', '-V', '--version'].includes(first))
    return console.log(`Redis server v=${REDIS_VERSION} kvraft=${programVersion}`);
  const { translate } = await import('../../operations/redis-server/translate.ts');
  const translation = translate(args, process.cwd(), imageLayout(process.env) !== null);
  if (translation.writesBack)
    await (await import('../../operations/redis-server/write-back.ts')).writeBack(translation);
  else await (await import('../../operations/redis-server/serve-redis.ts')).serveRedis(translation);
}
