/** The command line of `kvraft import redis`. */
import { Option, type Command } from 'commander';
import { addConnectionOptions } from '../connection/one-shot-session.ts';
import { mapDbOption } from './map-db-option.ts';
import { redisOptions } from './redis-options.ts';
import type { RedisImportFlags } from './run-redis-import.ts';

export function registerImportRedis(parent: Command): void {
  const command = addConnectionOptions(parent.command('redis'))
    .description('copy the keys of a running Redis with their TTLs, and verify the copy')
    .argument(
      '[url]',
      'redis://[user:password@]host[:port][/database], rediss:// for TLS, or redis+sentinel://host[:port],…/name[/database]',
    )
    .option('--check', 'change nothing, and report what would not carry over')
    .option('--follow', 'keep copying changes until the applications switch')
    .option(
      '--ignore-writes <pattern>',
      'switch even if these keys still change (repeatable)',
      (pattern: string, earlier: readonly string[] | undefined) => [...(earlier ?? []), pattern],
    )
    .addOption(
      new Option('--existing <what>', 'whether to keep or replace keys that kvraft already has')
        .choices(['keep', 'replace'])
        .default('keep'),
    )
    .addOption(mapDbOption())
    .option('--delete-others', 'delete keys of these databases that Redis does not have')
    .option('--start-over', 'import even though kvraft may have newer data than Redis')
    .addOption(
      new Option('--detach', 'end an incomplete --follow and keep the copy as it is').conflicts([
        'check',
        'follow',
        'startOver',
      ]),
    )
    .addHelpText(
      'after',
      '\nWith --follow, wait for "ready to switch", stop the writers of Redis, and press\nCtrl-C. Without it, stop them first. The exit code is 0 only if both sides are\nequal afterwards. The password can also be in KVRAFT_REDIS_PASSWORD.',
    )
    .action(async (url: string | undefined, options: RedisImportFlags) => {
      await (await import('./run-redis-import.ts')).runRedisImport(url, options, command);
    });
  for (const option of redisOptions()) command.addOption(option);
}
