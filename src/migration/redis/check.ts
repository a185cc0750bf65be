/** `kvraft import redis --check`: reports what would not carry over, and changes nothing. */
import { collectionTypes, ReplyError, type Send } from '../../api/collections/commands.ts';
import { isOvertaken, readPages } from '../../api/collections/read.ts';
import { counted } from '../../base/counted.ts';
import { limits } from '../../common/limits.ts';
import type { Reporter } from '../../common/reporter.ts';
import { KeyNames } from '../key-names.ts';
import { describeKeys, scanKeys, type KeyState, type Side } from './key-reader.ts';
import { inDatabases, isWithinKeyLimit, storeKey } from './redis-copy.ts';
import { keyCount, usedDatabases, type RedisInfo } from './redis-info.ts';
import type { Selection } from './selection.ts';
import { askIfAllowed, lossesIn, type Survey } from './survey.ts';

export interface CheckReport extends Survey {
  /** The number of keys of each type. */
  readonly types: ReadonlyMap<string, number>;
  /** Describes whether Redis lets the import attach as a replica. */
  readonly replication: string;
  /** What kvraft cannot hold. */
  readonly losses: readonly string[];
}

export async function check(
  side: Side,
  info: RedisInfo,
  selection: Selection,
  { warnings, unknown }: Survey,
  signal: AbortSignal,
  reporter: Reporter,
): Promise<CheckReport> {
  const databases = usedDatabases(info, selection.databases);
  const types = new Map<string, number>();
  const refused = new Map<string, KeyNames>();
  await inDatabases(reporter, 'checking', databases, keyCount(info, databases), (database, onKeys) =>
    scanKeys(side, database, signal, async (names) => {
      for (const key of await describeKeys(side, database, names, ['SAMPLES', '0'])) {
        if (key.type === 'none') continue;
        types.set(key.type, (types.get(key.type) ?? 0) + 1);
        const reason = await whyRefused(side.send, database, selection.map.targetOf(database), key);
        if (reason === null) continue;
        if (!refused.has(reason)) refused.set(reason, new KeyNames());
        refused.get(reason)?.add(storeKey(selection.map.targetOf(database), key.name));
      }
      onKeys(names.length);
    }),
  );
  const losses = [
    ...lossesIn(info, selection),
    ...Array.from(refused, ([reason, { count, text }]) => `${counted(count, 'key')} (${reason}): ${text}`),
  ];
  return { types, replication: await describeReplication(side.send), losses, warnings, unknown };
}

async function whyRefused(
  send: Send,
  database: number,
  target: number,
  key: KeyState,
): Promise<string | null> {
  const [{ name }, bytesMax] = [key, limits.valueBytesCeiling];
  if (key.fault !== null) return 'the user is not allowed to read it';
  if (!isWithinKeyLimit(target, name))
    return `the key exceeds ${limits.keyBytesCeiling} bytes with its prefix`;
  const type = collectionTypes.find((each) => each === key.type);
  if (type === undefined && key.type !== 'string') return `kvraft does not have the type ${key.type}`;
  if (key.bytes <= bytesMax) return null;
  if (type === undefined)
    return Number((await send(database, [['STRLEN', name]]))[0]) > bytesMax
      ? `the value exceeds ${bytesMax} bytes`
      : null;
  try {
    for await (const rows of readPages({ send, database, name, type }))
      if (rows.some((row) => row.some(({ length }) => length > bytesMax)))
        return `an element exceeds ${bytesMax} bytes`;
  } catch (error) {
    if (!isOvertaken(error)) throw error;
  }
  return null;
}

/** A valid PSYNC would make Redis fork. One without arguments shows that the command exists, but not that it is allowed. */
async function describeReplication(send: Send): Promise<string> {
  const forbidden = (reason: string): string =>
    `forbidden, so --follow will copy in passes (${reason.replace(/, with args.*/s, '')})`;
  for (const reply of await send(0, [['REPLCONF'], ['PSYNC']]))
    if (reply instanceof ReplyError && !reply.message.includes('wrong number of arguments'))
      return forbidden(reply.message);
  const user = (await askIfAllowed(send, 'ACL', 'WHOAMI')) as string | null;
  const verdict =
    user && ((await askIfAllowed(send, 'ACL', 'DRYRUN', user, 'PSYNC', '?', '-1')) as string | null);
  return verdict === null
    ? 'allowed, if the user has +psync'
    : verdict === 'OK'
      ? 'allowed'
      : forbidden(verdict);
}
