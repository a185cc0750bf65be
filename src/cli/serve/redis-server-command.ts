import { resolve } from 'node:path';
import type { Command } from 'commander';
import { REDIS_VERSION } from '../../api/redis/request.ts';
import { programVersion } from '../../common/program-version.ts';
import type { Translation } from '../../operations/redis-server/translate.ts';
import { ALONE } from '../../server/config/plain-config.ts';
import { keepHeapSmall } from '../memory/heap-limits.ts';
import { serverExitCodes, withExitCodes } from '../program/help.ts';
import { createLogger } from '../terminal/logger.ts';
import { ignoreSignals } from '../terminal/signals.ts';
import { asDaemon } from './daemon.ts';
import { die, stopOnSignals } from './process-lifecycle.ts';

const HELP = `
The arguments are those of Redis: a redis.conf, or - for standard input, and
then directives as flags, such as --port 6380 --requirepass secret. The data is
in the directory kvraft, in the working directory or in --dir.`;

export function registerRedisServer(program: Command): void {
  withExitCodes(program.command('redis-server'), serverExitCodes)
    .summary('replace a Redis server')
    .description(
      "run a server in the place of Redis or Valkey; its first start loads Redis's data, or joins the cluster of replicaof",
    )
    .usage('[redis.conf | -] [--directive value ...]')
    .argument('[arguments...]')
    .option('--sentinel', 'run a Sentinel, which directs clients to the leader')
    .option('--write-back', "write the data to Redis's files, and exit")
    .option(
      '--rdb-version [version]',
      'with --write-back: 9 for Redis 6, 10 for 7.0, 11 for 7.2, 12 for 7.4, or 80 for Valkey 9',
    )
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
  if (args.includes('--sentinel')) return serveSentinel(args);
  const { asksForDaemon } = await import('../../operations/redis-server/syntax.ts');
  const start = async (): Promise<void> => {
    const { translate } = await import('../../operations/redis-server/translate.ts');
    const translation = translate(args, process.cwd(), process.env);
    await (translation.writesBack ? runWriteBack : serveRedis)(translation);
  };
  await (asksForDaemon(args) ? asDaemon(start) : start());
}

/** Redis survives the first and the last. SIGUSR1, which log rotation sends to other servers, would open the debugger. */
const IGNORED_SIGNALS = ['SIGHUP', 'SIGUSR1', 'SIGUSR2'] as const;

const logOptionsOf = ({ logLevel, logFile, directory }: Translation) => ({
  logLevel: process.env['KVRAFT_LOG_LEVEL'] ?? logLevel,
  logFile: logFile === '' ? undefined : resolve(directory, logFile),
});

async function serveSentinel(args: readonly string[]): Promise<void> {
  ignoreSignals(IGNORED_SIGNALS);
  const { readSentinelConfig } = await import('../../operations/redis-sentinel/config.ts');
  const { startSentinel } = await import('../../operations/redis-sentinel/serve-sentinel.ts');
  const config = readSentinelConfig(args, process.cwd(), process.env);
  const { logLevel, logFile } = logOptionsOf(config.process);
  const start = async (): Promise<void> => {
    const logger = await createLogger({ level: logLevel, file: logFile });
    process.on('uncaughtException', (error) => die(logger, error));
    const runs = stopOnSignals(logger);
    runs(await startSentinel(config, logger));
    keepHeapSmall();
  };
  await (config.isDaemon ? asDaemon(start, config.input) : start());
}

async function serveRedis(translation: Translation): Promise<void> {
  ignoreSignals(IGNORED_SIGNALS);
  const { prepareRedis } = await import('../../operations/redis-server/serve-redis.ts');
  const { supervise } = await import('./serve.ts');
  const { start, open } = await prepareRedis(translation);
  // The id of a replica is not known yet.
  const id = translation.replication.primary === null ? ALONE : undefined;
  await supervise(id, logOptionsOf(translation), start);
  // Only now does the process manage its heap, which a load needs.
  await open();
}

async function runWriteBack(translation: Translation): Promise<void> {
  const { writeBack } = await import('../../operations/redis-server/write-back.ts');
  const { openTls } = await import('../../common/tls/open-tls.ts');
  const { findCluster } = await import('../connection/servers.ts');
  const { createReporter } = await import('../program/reporter.ts');
  const result = await writeBack(translation, {
    reporter: createReporter({}),
    async locate(config) {
      const { servers, tls = null } = findCluster({ config }, process.env);
      return { server: servers[0] ?? '', tls: await openTls(tls) };
    },
    async incarnation() {
      const logger = await createLogger({ level: 'error' });
      return { logger, onFatal: (error) => die(logger, error) };
    },
  });
  console.log(result);
}
