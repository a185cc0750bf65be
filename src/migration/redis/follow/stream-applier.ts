/** Applies the replication stream to kvraft in batches, each in one transaction with its checkpoint. */
import { KvraftError } from '../../../common/errors.ts';
import type { Reporter } from '../../../common/reporter.ts';
import type { ImportTarget } from '../import-target.ts';
import { describeKeys, timeOn, type Side } from '../key-reader.ts';
import { EXPIRY_TOLERANCE_MS } from '../redis-copy.ts';
import { RespReader } from '../resp.ts';
import type { Selection } from '../selection.ts';
import { Diverged, type Checkpoint } from './checkpoint.ts';
import type { LiveEnds } from './ends.ts';
import type { IgnoredWrites } from './ignored-writes.ts';
import { InexactKeys, type Originals } from './inexact-keys.ts';
import type { ReplicationLink } from './replication-link.ts';
import { relativeTtlMs, translate, warningFor, wordOf, type Write } from './translate.ts';

/** A larger block is applied in parts. With one more value of the maximum size, a part still fits in a request. */
const BLOCK_BYTES_MAX = 8 * 1_024 * 1_024;

/** A command, a MULTI block or a part of one, and the state of the stream after it. */
interface Unit {
  readonly writes: readonly Write[];
  readonly offset: number;
  readonly database: number;
  readonly isWhole: boolean;
}

export class StreamApplier {
  /** The offset up to which the stream has been applied. */
  offset: number;
  /** See `Checkpoint`. */
  sinceMs: number;
  /** The number of commands that have been applied. */
  count = 0;
  /** The last write of an application, and when it was applied by `performance.now`. */
  lastWrite: { readonly text: string; readonly atMs: number } | null = null;
  /** Called for each command after it has been applied. */
  onWrite: ((write: Write) => void) | null = null;
  readonly inexact: InexactKeys;
  readonly #link: Pick<ReplicationLink, 'commands' | 'position'>;
  readonly #source: Side;
  readonly #target: ImportTarget;
  readonly #selection: Selection;
  readonly #ignored: IgnoredWrites;
  readonly #reporter: Reporter;
  readonly #reader = new RespReader();
  readonly #startOffset: number;
  readonly #units: Unit[] = [];
  readonly #warnings = new Set<string>();
  #database: number;
  /** See `Checkpoint`. */
  #writtenOffset: number;
  #writes: Write[] = [];
  #isInBlock = false;
  /** The reader's position after the last unit. */
  #unitEnd = 0;

  constructor(
    link: Pick<ReplicationLink, 'commands' | 'position'>,
    {
      side,
      target,
      selection,
      ignored,
      reporter,
    }: Pick<LiveEnds, 'side' | 'target' | 'selection' | 'ignored' | 'reporter'>,
  ) {
    const { offset, database, sinceMs, writtenOffset = offset } = target.checkpoint as Checkpoint;
    this.#writtenOffset = writtenOffset;
    this.#link = link;
    this.#source = side;
    this.#target = target;
    this.#selection = selection;
    this.#ignored = ignored;
    this.#reporter = reporter;
    this.inexact = new InexactKeys(reporter);
    this.offset = this.#startOffset = offset;
    this.#database = database;
    this.sinceMs = sinceMs;
  }

  /** Applies what has been received, but nothing beyond `offsetMax`. */
  async apply(offsetMax: number): Promise<void> {
    for (;;) {
      const count = this.#units.findLastIndex(({ offset }) => offset <= offsetMax) + 1;
      if (count > 0) await this.#commit(this.#units.splice(0, count));
      const chunk = this.#units.length > 0 ? null : await this.#link.commands.read();
      if (chunk === null) return;
      this.#reader.add(chunk);
      for (let args = this.#reader.next(); args !== undefined; args = this.#reader.next())
        this.#add(args as string[]);
    }
  }

  /** Call this when `offset` is that of the originals. */
  async replaceInexact(originals: Originals): Promise<void> {
    await this.inexact.replace(originals, this.#target);
    for (const { database, name } of originals.dumps) this.onWrite?.({ database, args: ['RESTORE', name] });
  }

  #add(args: readonly string[]): void {
    const name = wordOf(args[0]);
    if (name === 'select') this.#database = Number(args[1]);
    else if (name === 'multi' || name === 'exec') this.#isInBlock = name === 'multi';
    else this.#warnOnce(warningFor(name, args, this.#selection));
    for (const write of translate(args, this.#database, this.#selection)) this.#writes.push(write);
    if (this.#isInBlock && this.#reader.position - this.#unitEnd < BLOCK_BYTES_MAX) return;
    this.#unitEnd = this.#reader.position;
    this.#units.push({
      writes: this.#writes,
      offset: this.#startOffset + this.#reader.position,
      database: this.#database,
      isWhole: !this.#isInBlock,
    });
    this.#writes = [];
  }

  #warnOnce(warning: string | null): void {
    if (warning === null || this.#warnings.has(warning)) return;
    this.#warnings.add(warning);
    this.#reporter.warn(warning);
  }

  /** Halves a refused batch, which either gets it within kvraft's limits or finds the command at fault. */
  async #commit(units: readonly Unit[]): Promise<void> {
    try {
      await this.#send(units);
    } catch (error) {
      if (!(
        error instanceof KvraftError && ['INVALID_ARGUMENT', 'WRONG_TYPE', 'TOO_LARGE'].includes(error.code)
      ))
        throw error;
      if (units.length === 1) throw refusalOf(units[0] as Unit, error.message);
      await this.#commit(units.slice(0, units.length >> 1));
      await this.#commit(units.slice(units.length >> 1));
    }
  }

  async #send(units: readonly Unit[]): Promise<void> {
    const writes = units.flatMap((unit) => unit.writes);
    const expiries = await this.#absoluteExpiries(writes);
    const commands: (readonly string[])[] = [];
    // Redis propagates an expiry as a deletion. It must not look like an application that is still writing.
    const ttlProbes = new Map<Write, number>();
    let selected = 0;
    for (const write of writes) {
      const { database, args } = write;
      if (database !== selected) commands.push(['SELECT', String((selected = database))]);
      if (args.length === 2 && /^(del|unlink)$/i.test(args[0] as string))
        ttlProbes.set(write, commands.push(['PEXPIRETIME', args[1] as string]) - 1);
      commands.push(args);
      if (expiries.has(write)) commands.push(['PEXPIREAT', args[1] as string, String(expiries.get(write))]);
    }
    const { offset, database, isWhole } = units.at(-1) as Unit;
    const writtenOffset = units.findLast((unit) => unit.writes.length > 0)?.offset ?? this.#writtenOffset;
    const replies = await this.#target.advance(
      { ...this.#link.position, offset, database, isWhole, sinceMs: this.sinceMs, writtenOffset },
      commands,
    );
    const dueMs = timeOn(this.#source) + EXPIRY_TOLERANCE_MS;
    const last = writes.findLast((write) => {
      const expiresAtMs = Number(replies[ttlProbes.get(write) ?? -1]);
      return !(expiresAtMs > 0 && expiresAtMs <= dueMs) && !this.#ignored.hasWrite(write);
    });
    if (last !== undefined) this.lastWrite = { text: describe([last]), atMs: performance.now() };
    this.offset = offset;
    this.#writtenOffset = writtenOffset;
    this.count += writes.length;
    for (const write of writes) {
      this.inexact.add(write);
      this.onWrite?.(write);
    }
  }

  /**
   * A relative TTL would end late by the lag, so this asks Redis when the key expires. If the command cannot have set that time, a
   * later one has changed the key, and the latest possible time applies until then.
   */
  async #absoluteExpiries(writes: readonly Write[]): Promise<Map<Write, number>> {
    const expiries = new Map<Write, number>();
    const relative = writes.filter(({ args }) => relativeTtlMs(args) !== null);
    for (const database of new Set(relative.map((write) => write.database))) {
      const own = relative.filter((write) => write.database === database);
      // If Redis has failed, its last writes must still be applied.
      const keys = await describeKeys(
        this.#source,
        database,
        own.map(({ args }) => args[1] as string),
      ).catch(() => []);
      for (const [at, write] of own.entries()) {
        const [ttlMs, key] = [relativeTtlMs(write.args) as number, keys[at]];
        const isPossible =
          key !== undefined &&
          key.type !== 'none' &&
          key.expiresAtMs >= this.sinceMs + ttlMs - EXPIRY_TOLERANCE_MS;
        expiries.set(
          write,
          Math.min(isPossible ? key.expiresAtMs : Number.MAX_SAFE_INTEGER, timeOn(this.#source) + ttlMs),
        );
      }
    }
    return expiries;
  }
}

function refusalOf(unit: Unit, reason: string): KvraftError {
  const message = `kvraft cannot apply ${describe(unit.writes)}: ${reason.replace(/ is not a data command.*/, ' is not supported')}`;
  return reason.includes('the replicated setting')
    ? new KvraftError('ABORTED', `${message}. Raise the setting, and run the import again`)
    : new Diverged(message);
}

function describe(writes: readonly Write[]): string {
  const start = JSON.stringify(writes[0]?.args.slice(0, 2).join(' ').slice(0, 100));
  return writes.length === 1 ? `the command ${start}` : `the block that starts with ${start}`;
}
