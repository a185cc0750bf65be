/** `kvraft import redis`: the steps of an import, and what it reports. */
import { Option, type Command } from 'commander';
import { DATABASES, type Send } from '../../../base/collections/commands.ts';
import { redisOf } from '../../client/collections.ts';
import { addConnectionOptions, connectBy } from '../../client/one-shot-session.ts';
import { counted } from '../../counted.ts';
import { exitCodes } from '../../exit-codes.ts';
import { untilStopped } from '../until-stopped.ts';
import { inDatabases, RedisCopy } from './redis-copy.ts';
import { sideOf } from './key-reader.ts';
import { redisOptions, type RedisOptions } from './options.ts';
import { RedisConnection } from './redis-connection.ts';
import { ALL_DATABASES, readInfo, refuseUnlessStandalone } from './redis-info.ts';

interface ImportOptions extends RedisOptions {
  readonly db?: readonly number[];
  readonly existing: 'keep' | 'replace';
  readonly deleteOthers?: true;
}

export function registerImportRedis(parent: Command): void {
  const command = addConnectionOptions(parent.command('redis'))
    .description('copy the keys of a running Redis with their TTLs, and verify the copy')
    .argument('<url>', 'redis://[user:password@]host[:port][/database], or rediss:// for TLS')
    .addOption(
      new Option('--existing <what>', 'whether to keep or replace keys that kvraft already has')
        .choices(['keep', 'replace'])
        .default('keep'),
    )
    .option('--delete-others', 'delete keys of these databases that Redis does not have')
    .addHelpText(
      'after',
      '\nStop the writers of Redis first. The exit code is 1 unless both sides are equal\nafterwards. The password can also be in KVRAFT_REDIS_PASSWORD.',
    )
    .action(async (url: string, options: ImportOptions) => {
      const source = new RedisConnection(url, options);
      const chosen = options.db ?? (source.database === null ? null : [source.database]);
      await using client = await connectBy(command);
      const run = async (signal: AbortSignal): Promise<void> => {
        const copy = new RedisCopy(await sideOf(source), await sideOf(redisOf(client, signal)), signal);
        // The client wraps the signal's reason in an error of its own.
        const isEqual = await importRedis(source.send, copy, chosen, options).finally(() =>
          signal.throwIfAborted(),
        );
        if (!isEqual) process.exitCode = exitCodes.failed;
      };
      await untilStopped({ run, close: () => source.close(), advice: 'run the import again' });
    });
  for (const option of redisOptions()) command.addOption(option);
}

/** Resolves with true if kvraft has exactly the data of Redis. */
async function importRedis(
  source: Send,
  copy: RedisCopy,
  chosen: readonly number[] | null,
  { existing, deleteOthers }: ImportOptions,
): Promise<boolean> {
  const info = await readInfo(source);
  refuseUnlessStandalone(info);
  const used = info.databases.filter(({ database }) => chosen?.includes(database) ?? true);
  const losses = used.flatMap(({ database, keys, hashesWithFieldTtls: hashes }) => {
    if (database >= DATABASES)
      return `${counted(keys, 'key')} of database ${database}, because kvraft has only the databases 0 to ${DATABASES - 1}`;
    return hashes === 0 ? [] : `the TTLs of hash fields in ${counted(hashes, 'key')} of database ${database}`;
  });
  const databases = (chosen ?? used.map(({ database }) => database)).filter(
    (database) => database < DATABASES,
  );
  const total = used.reduce((sum, { keys }) => sum + keys, 0);
  await inDatabases('copying', databases, total, (database, onKeys) =>
    copy.copy(database, existing === 'replace', onKeys),
  );
  await inDatabases('verifying', databases, total, (database, onKeys) => copy.verify(database, onKeys));
  for (const database of chosen === null ? ALL_DATABASES : databases)
    await copy.findOthers(database, deleteOthers === true);
  for (const [reason, { count, text }] of copy.refused)
    losses.push(`${counted(count, 'key')} (${reason}): ${text}`);
  report(copy, losses, deleteOthers === true);
  return losses.length + copy.different.count + (deleteOthers ? 0 : copy.others.count) === 0;
}

function report(copy: RedisCopy, losses: readonly string[], deletesOthers: boolean): void {
  const { copied, kept, verified, different, others } = copy;
  const existing = kept === 0 ? '' : `, kept ${counted(kept, 'existing key')}`;
  console.error(`copied ${counted(copied, 'key')}${existing} and verified ${verified}`);
  for (const loss of losses) console.error(`not copied: ${loss}`);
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
