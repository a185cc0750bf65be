/**
 * The replicated texts of scripts. They are rows of the Redis state:
 *
 * - `script/<sha>`: a letter for the mode, one for the pool, `+` or `-` for recent use, and the SHA-256 of the text.
 * - `script-source/<sha>`: the Lua source.
 * - `script-shebang/<sha>`: the text before that, if there is any.
 * - `script-pool/<pool>`: `<sha>:<bytes>` for each script of the pool, oldest first, separated by spaces.
 *
 * A full pool evicts by the second-chance algorithm. That approximates LRU, and a script that runs again and
 * again causes no writes.
 */
import { hash } from 'node:crypto';
import { copyText } from '../../../api/redis/encoding.ts';
import { bytesOf } from '../../../base/byte-strings.ts';
import type { Database } from '../database.ts';
import type { RedisState, StoredScript } from '../state.ts';
import { COST, costOfBytes } from '../work.ts';

const MIB = 1024 * 1024;

/** Scripts from EVAL and from SCRIPT LOAD are kept apart, so that generated ones do not evict loaded ones. */
const POOLS = {
  e: { countMax: 500, bytesMax: 8 * MIB },
  l: { countMax: 4096, bytesMax: 16 * MIB },
} as const;
export type Pool = keyof typeof POOLS;
export const EVALUATED: Pool = 'e';
export const LOADED: Pool = 'l';

/** Whether a script has no shebang line, or one that allows writes, or one with the flag `no-writes` or `allow-oom`. */
export const MODE = { plain: 'p', writes: 'w', noWrites: 'r', allowOom: 'o' } as const;

/** Only the first two have an effect. The others concern stale replicas and Redis Cluster. */
export const FLAGS = ['no-writes', 'allow-oom', 'allow-stale', 'no-cluster', 'allow-cross-slot-keys'];

export const sha1Of = (text: string): string => hash('sha1', bytesOf(text), 'hex');

export const digestOf = (source: string): string => hash('sha256', bytesOf(source), 'base64');

function setRow(db: Database, name: string, text: string | undefined): void {
  db.work.charge(COST.page + costOfBytes(text?.length ?? 0));
  (db.changedRows ??= new Map()).set(name, text);
}

export function findScript(db: Database, sha: string): StoredScript | null {
  db.work.charge(COST.key);
  return db.changedRows === null ? storedScript(db.context.state, sha) : decodeScript(db, sha);
}

/** Like `findScript`, outside a request. */
export function storedScript(state: RedisState, sha: string): StoredScript | null {
  const cached = state.scripts.get(sha);
  if (cached !== undefined) return cached;
  const script = decodeScript(state, sha);
  if (script !== null) state.scripts.set(copyText(sha), script);
  return script;
}

function decodeScript(rows: Pick<Database, 'row'>, sha: string): StoredScript | null {
  const row = sha.length === 40 ? rows.row(`script/${sha}`) : undefined;
  if (row === undefined) return null;
  return { mode: row.charAt(0), pool: row.charAt(1), isUsed: row[2] === '+', digest: row.slice(3) };
}

/** Charges nothing, because a server reads the source only if it has not cached the compiled script. */
export const sourceOf = (db: Database, sha: string): string => db.row(`script-source/${sha}`) ?? '';

export function setShebang(db: Database, sha: string, shebang: string): void {
  setRow(db, `script-shebang/${sha}`, shebang);
}

/** The whole text of a stored script. Null if its shebang line is missing, which releases before 6 did not store. */
export function textOfScript(db: Database, sha: string, { mode }: StoredScript): string | null {
  const shebang = mode === MODE.plain ? '' : db.row(`script-shebang/${sha}`);
  return shebang === undefined ? null : shebang + sourceOf(db, sha);
}

function putScript(db: Database, sha: string, { mode, pool, isUsed, digest }: StoredScript): void {
  setRow(db, `script/${sha}`, `${mode}${pool}${isUsed ? '+' : '-'}${digest}`);
}

export function markUsed(db: Database, sha: string, script: StoredScript): void {
  if (!script.isUsed) putScript(db, sha, { ...script, isUsed: true });
}

const shaOf = (entry: string): string => entry.slice(0, 40);
const sizeOf = (entry: string): number => Number(entry.slice(41));

function entriesOf(db: Database, pool: Pool): string[] {
  const entries = db.row(`script-pool/${pool}`)?.split(' ') ?? [];
  db.work.charge(COST.key + COST.element * entries.length);
  return entries;
}

/** The cached scripts whose pool is at most half full. The cache gets new objects whenever a row changes. */
const safeFromEviction = new WeakSet<StoredScript>();

/** Whether a run outside the log has to mark its script as used. That takes a log entry, so it waits until evictions are near. */
export function needsMark(db: Database, script: StoredScript): boolean {
  if (script.isUsed || safeFromEviction.has(script)) return false;
  const pool = script.pool === LOADED ? LOADED : EVALUATED;
  const entries = entriesOf(db, pool);
  const bytes = entries.reduce((sum, entry) => sum + sizeOf(entry), 0);
  if (entries.length > POOLS[pool].countMax / 2 || bytes > POOLS[pool].bytesMax / 2) return true;
  safeFromEviction.add(script);
  return false;
}

export const scriptCount = (state: RedisState): number =>
  Object.keys(POOLS).reduce(
    (sum, pool) => sum + (state.row(`script-pool/${pool}`)?.split(' ').length ?? 0),
    0,
  );

function setEntries(db: Database, pool: Pool, entries: readonly string[]): void {
  setRow(db, `script-pool/${pool}`, entries.length === 0 ? undefined : entries.join(' '));
}

function remove(db: Database, entry: string): void {
  db.work.charge(costOfBytes(sizeOf(entry) || 0));
  setRow(db, `script/${shaOf(entry)}`, undefined);
  setRow(db, `script-source/${shaOf(entry)}`, undefined);
  const shebang = `script-shebang/${shaOf(entry)}`;
  if (db.row(shebang) !== undefined) setRow(db, shebang, undefined);
}

/** Stores a script that is not stored yet, and evicts others of its pool to make space. */
export function addScript(
  db: Database,
  sha: string,
  source: string,
  script: StoredScript & { pool: Pool },
): void {
  const { countMax, bytesMax } = POOLS[script.pool];
  const entries = entriesOf(db, script.pool);
  let bytes = entries.reduce((sum, entry) => sum + sizeOf(entry), source.length);
  while (entries.length >= countMax || bytes > bytesMax) {
    const oldest = entries.shift();
    if (oldest === undefined) break;
    const candidate = findScript(db, shaOf(oldest));
    if (candidate?.isUsed === true) {
      putScript(db, shaOf(oldest), { ...candidate, isUsed: false });
      entries.push(oldest);
    } else {
      remove(db, oldest);
      bytes -= sizeOf(oldest);
    }
  }
  setEntries(db, script.pool, [...entries, `${sha}:${source.length}`]);
  setRow(db, `script-source/${sha}`, source);
  putScript(db, sha, script);
}

/** Moves a script from the pool of EVAL to that of SCRIPT LOAD. */
export function moveToLoaded(db: Database, sha: string, script: StoredScript): void {
  const others = entriesOf(db, EVALUATED).filter((entry) => shaOf(entry) !== sha);
  setEntries(db, EVALUATED, others);
  addScript(db, sha, sourceOf(db, sha), { ...script, pool: LOADED });
}

export function removeAllScripts(db: Database): void {
  for (const pool of [EVALUATED, LOADED]) {
    for (const entry of entriesOf(db, pool)) remove(db, entry);
    setEntries(db, pool, []);
  }
}
