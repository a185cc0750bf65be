/** Checks the permissions of an import on both sides, with commands that change nothing. */
import { randomUUID } from 'node:crypto';
import { call, DATABASES_MAX, ReplyError, type Send } from '../../api/collections/commands.ts';
import { START } from '../../api/collections/read.ts';
import { invalid } from '../../common/errors.ts';
import { KeyNames } from '../key-names.ts';
import { readProbes, requireCommands } from './command-permissions.ts';
import { scanKeys, type Side } from './key-reader.ts';
import { isWithinKeyLimit } from './redis-copy.ts';

/** `databases` are those that have keys. */
export async function requireReads({ send }: Side, databases: readonly number[]): Promise<void> {
  const probes = readProbes(randomUUID());
  requireCommands(probes, await send(0, probes), '+@read');
  for (const database of databases) await send(database, []);
}

/** A snapshot ignores key patterns, but its verification needs every key. */
export async function requireAllKeys(
  side: Side,
  databases: readonly number[],
  signal: AbortSignal,
): Promise<void> {
  if (!((await side.send(0, [['TYPE', randomUUID()]]))[0] instanceof ReplyError)) return;
  const denied = new KeyNames();
  for (const database of databases)
    await scanKeys(side, database, signal, async (names) => {
      const replies = await side.send(
        database,
        names.map((name) => ['TYPE', name]),
      );
      for (const [at, name] of names.entries())
        if (replies[at] instanceof ReplyError) denied.add(Buffer.from(name, 'latin1'));
    });
  if (denied.count > 0)
    throw invalid(`the Redis user is not allowed to read ${denied.text}: give it the key pattern ~*`);
}

/** Tries one key of each database in kvraft. Renaming a key to itself needs the permission to write it, and has no effect. */
export async function requireWrites(source: Send, kvraft: Send, databases: readonly number[]): Promise<void> {
  for (const database of databases) {
    const [page] = await call(source, database, ['SCAN', START]);
    const name = (page as [string, string[]])[1].find((each) => isWithinKeyLimit(DATABASES_MAX - 1, each));
    if (name !== undefined) await kvraft(database, [['RENAMENX', name, name]]);
  }
}
