/** `kvraft import redis`: the steps of an import, and what it reports. */
import { Option, type Command } from 'commander';
import { call, DATABASES, type Send } from '../../../base/collections/commands.ts';
import { KvraftError } from '../../../base/errors.ts';
import { trimWord } from '../../../base/input/words.ts';
import { redisOf } from '../../client/collections.ts';
import { addConnectionOptions, connectBy } from '../../client/one-shot-session.ts';
import { createProgress } from '../../client/progress.ts';
import { parseDatabase } from '../../client/redis-command.ts';
import { counted } from '../../counted.ts';
import { exitCodes } from '../../exit-codes.ts';
import { untilStopped } from '../until-stopped.ts';
import { RedisCopy } from './redis-copy.ts';
import type { SourceOptions } from './redis-source.ts';

interface ImportOptions extends SourceOptions {
  readonly db?: readonly number[];
  readonly existing: 'keep' | 'replace';
  readonly deleteOthers?: true;
}

export function registerImportRedis(parent: Command): void {
  addConnectionOptions(parent.command('redis'))
    .description('copy the keys of a running Redis with their TTLs, and verify the copy')
    .argument('<url>', 'redis://[user:password@]host[:port][/database], or rediss:// for TLS')
    .option('--db <number,…>', 'databases to copy (default: the one in the URL, or all)', (text) => [
      ...new Set(text.split(',').map(trimWord).map(parseDatabase)),
    ])
    .addOption(
      new Option('--existing <what>', 'whether to keep or replace keys that kvraft already has')
        .choices(['keep', 'replace'])
        .default('keep'),
    )
    .option('--delete-others', 'delete keys of these databases that Redis does not have')
    .option('--redis-ca <file>', 'CA certificate for TLS connections to Redis')
    .option('--redis-cert <file>', 'client certificate for Redis')
    .option('--redis-key <file>', 'private key of the Redis client certificate')
    .addHelpText(
      'after',
      '\nStop the writers of Redis first. The exit code is 1 unless both sides are equal\nafterwards. The password can also be in KVRAFT_REDIS_PASSWORD.',
    )
    .action(async (url: string, options: ImportOptions, command: Command) => {
      const source = new (await import('./redis-source.ts')).RedisSource(url, options);
      const chosen = options.db ?? (source.database === null ? null : [source.database]);
      await using client = await connectBy(command);
      const run = async (signal: AbortSignal): Promise<void> => {
        const copy = new RedisCopy(source.send, redisOf(client, signal), signal);
        // The client wraps the signal's reason in an error of its own.
        const isEqual = await importRedis(source.send, copy, chosen, options).finally(() =>
          signal.throwIfAborted(),
        );
        if (!isEqual) process.exitCode = exitCodes.failed;
      };
      await untilStopped({ run, close: () => source.close(), advice: 'run the import again' });
    });
}

/** Resolves with true if kvraft has exactly the data of Redis. */
async function importRedis(
  source: Send,
  copy: RedisCopy,
  chosen: readonly number[] | null,
  { existing, deleteOthers }: ImportOptions,
): Promise<boolean> {
  const info = (await call(source, 0, ['INFO']))[0] as string;
  if (/^(cluster_enabled:1|redis_mode:(cluster|sentinel))/m.test(info))
    throw new KvraftError(
      'INVALID_ARGUMENT',
      'the URL must name a standalone Redis, not a Sentinel or a Redis Cluster node',
    );
  const used = Array.from(
    info.matchAll(/^db(\d+):keys=(\d+)(?:.*subexpiry=(\d+))?/gm),
    ([, database, keys, hashes]) => ({
      ...{ database: Number(database), keys: Number(keys), hashes: Number(hashes ?? 0) },
    }),
  ).filter(({ database }) => chosen?.includes(database) ?? true);
  const losses = used.flatMap(({ database, keys, hashes }) => {
    if (database >= DATABASES)
      return `${counted(keys, 'key')} of database ${database}, because kvraft has only the databases 0 to ${DATABASES - 1}`;
    return hashes === 0 ? [] : `the TTLs of hash fields in ${counted(hashes, 'key')} of database ${database}`;
  });
  const databases = (chosen ?? used.map(({ database }) => database)).filter(
    (database) => database < DATABASES,
  );
  const total = used.reduce((sum, { keys }) => sum + keys, 0);
  const inEach = async (
    what: string,
    step: (database: number, onKey: () => void) => Promise<void>,
  ): Promise<void> => {
    const progress = createProgress(what, 'keys');
    let done = 0;
    const onKey = (): void => progress.update(++done, Math.max(done, total));
    try {
      for (const database of databases) await step(database, onKey);
    } finally {
      progress.end();
    }
  };
  await inEach('copying', (database, onKey) => copy.copy(database, existing === 'replace', onKey));
  await inEach('verifying', (database, onKey) => copy.verify(database, deleteOthers === true, onKey));
  for (const [reason, { count, text }] of copy.refused)
    losses.push(`${counted(count, 'key')} (${reason}): ${text}`);
  report(copy, losses, deleteOthers === true);
  return losses.length + copy.different.count + (deleteOthers ? 0 : copy.others.count) === 0;
}

function report(copy: RedisCopy, losses: readonly string[], deletesOthers: boolean): void {
  const { copied, kept, verified, different, others, hyperLogLogs } = copy;
  const existing = kept === 0 ? '' : `, kept ${counted(kept, 'existing key')}`;
  console.error(`copied ${counted(copied, 'key')}${existing} and verified ${verified}`);
  for (const loss of losses) console.error(`not copied: ${loss}`);
  if (hyperLogLogs.count > 0)
    console.error(
      `kvraft has no HyperLogLog commands, so these keys are plain strings: ${hyperLogLogs.text}`,
    );
  if (different.count > 0)
    console.error(
      `the two sides differ in ${counted(different.count, 'key')} that changed during the import or already existed: ${different.text}\n` +
        'Stop the writers of Redis, then run the import again with --existing replace',
    );
  if (others.count > 0)
    console.error(
      deletesOthers
        ? `deleted ${counted(others.count, 'key')} that Redis does not have: ${others.text}`
        : `Redis does not have ${counted(others.count, 'key')} of this cluster: ${others.text}\nUse --delete-others to delete them`,
    );
}
