/** An import that scans Redis once, and what it reports. */
import type { Send } from '../../api/collections/commands.ts';
import { counted } from '../../base/counted.ts';
import type { RedisAccess } from '../../client/collections.ts';
import type { Reporter } from '../../common/reporter.ts';
import { listLibraries, loadLibraries } from '../libraries.ts';
import { Losses } from '../rdb/losses.ts';
import type { ImportOptions } from './options.ts';
import { inDatabases, type RedisCopy } from './redis-copy.ts';
import { keyCount, readInfo, refuseIfStale, usedDatabases } from './redis-info.ts';
import type { Selection } from './selection.ts';
import { hasFunctions, lossesIn } from './survey.ts';

/** Returns the libraries that were not copied. One that only kvraft has stays, unless a copied one replaces its functions. */
async function copyLibraries(source: Send, kvraft: RedisAccess, replaces: boolean): Promise<string[]> {
  const libraries = await listLibraries(source);
  if (libraries === null) return ['the function libraries, because the Redis user lacks +function|list'];
  const existing = await listLibraries(kvraft.send);
  return Losses.linesOf(await loadLibraries(kvraft, libraries, { existing, replaces }));
}

/** Writes the differences, and returns what kvraft cannot hold. */
export async function copyPass(
  source: Send,
  kvraft: RedisAccess,
  copy: RedisCopy,
  selection: Selection,
  replaces: boolean,
  reporter: Reporter,
): Promise<string[]> {
  const { databases } = selection;
  const info = await readInfo(source);
  refuseIfStale(info);
  await inDatabases(
    reporter,
    'copying',
    usedDatabases(info, databases),
    keyCount(info, databases),
    (database, onKeys) => copy.copy(database, replaces, onKeys),
  );
  const refused = Array.from(
    copy.refused,
    ([reason, { count, text }]) => `${counted(count, 'key')} (${reason}): ${text}`,
  );
  const hasLibraries = selection.includesLibraries && hasFunctions(info);
  return [
    ...lossesIn(info, selection),
    ...refused,
    ...(hasLibraries ? await copyLibraries(source, kvraft, replaces) : []),
  ];
}

/** Finds the keys that only kvraft has, also in the databases that Redis has drained and that INFO therefore omits. */
export async function findOthers(
  source: Send,
  copy: RedisCopy,
  selection: Selection,
  deletes: boolean,
): Promise<void> {
  refuseIfStale(await readInfo(source));
  for (const database of selection.databases) await copy.findOthers(database, deletes);
}

/** Resolves with true if kvraft has exactly the data of Redis. `confirmSource` throws if the source may lack recent writes. */
export async function importOnce(
  source: Send,
  kvraft: RedisAccess,
  copy: RedisCopy,
  selection: Selection,
  options: ImportOptions,
  confirmSource: () => Promise<void>,
  reporter: Reporter,
): Promise<boolean> {
  const losses = await copyPass(source, kvraft, copy, selection, options.existing === 'replace', reporter);
  const info = await readInfo(source);
  const used = usedDatabases(info, selection.databases);
  await inDatabases(reporter, 'verifying', used, keyCount(info, used), (database, onKeys) =>
    copy.verify(database, onKeys),
  );
  await findOthers(source, copy, selection, options.deleteOthers === true);
  await confirmSource();
  report(copy, losses, options.deleteOthers === true, reporter);
  return losses.length + copy.different.count + (options.deleteOthers ? 0 : copy.others.count) === 0;
}

function report(
  copy: RedisCopy,
  losses: readonly string[],
  deletesOthers: boolean,
  reporter: Reporter,
): void {
  const { copied, kept, verified, different, others } = copy;
  const existing = kept === 0 ? '' : `, kept ${counted(kept, 'existing key')}`;
  reporter.notice(`copied ${counted(copied, 'key')}${existing} and verified ${verified}`);
  for (const loss of losses) reporter.notice(`not copied: ${loss}`);
  if (different.count > 0)
    reporter.notice(
      `the two sides differ in ${counted(different.count, 'key')} that changed during the import or already existed: ${different.text}\n` +
        'Stop the writers of Redis, then run the import again with --existing replace',
    );
  if (others.count > 0)
    reporter.notice(
      deletesOthers
        ? `deleted ${counted(others.count, 'key')} that Redis does not have: ${others.text}`
        : `Redis does not have ${counted(others.count, 'key')} of this cluster: ${others.text}\nUse --delete-others to delete them`,
    );
}
