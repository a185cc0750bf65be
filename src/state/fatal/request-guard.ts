import type { BatchCommand, Op } from '../../api/ops.ts';
import { failed, type OpResult, type Reply } from '../../api/replies.ts';
import type { CrashRecord } from '../../common/crash-record.ts';
import { isDamage } from '../../common/damage.ts';
import { isSystemError } from '../../common/errors.ts';
import { FatalRequestError, type CommandPart, type LoggedRequest } from '../../common/fatal-request.ts';
import { decodeCommand } from '../commands.ts';
import type { KvStateMachine } from '../machine/machine.ts';
import type { OperationGate } from '../txn/batch.ts';
import { nameRequest, printable, type LoggedCommand } from './logged-request.ts';
import type { Skipper } from './skipper.ts';

/** The session records this result, so a retry of the batch does not execute the operation either. */
const SKIPPED = failed('not-applied');
/** An invalid command, which only begins its entry. */
const NOTHING = new Uint8Array(0);

export interface GuardOptions {
  /** Null if only exceptions are to be attributed. */
  readonly record: CrashRecord | null;
  /** Whether to execute the requests that the record lists as fatal, instead of stopping at the first. */
  readonly triesAgain: boolean;
  readonly skipper?: Skipper | undefined;
  /** Called before each transaction that is not skipped. If it returns false, the rest of the batch is deferred. */
  readonly admit?: (op: Op, batch: BatchCommand) => boolean;
  /** Called before each request of a suspect entry. */
  readonly onSuspect?: (request: LoggedRequest) => void;
}

/**
 * Applies commands to a state machine, and keeps track of the request that is running, so that a crash can be attributed to
 * it. It is the machine's gate for as long as it is used.
 */
export class RequestGuard implements OperationGate {
  readonly #machine: KvStateMachine;
  readonly #options: GuardOptions;
  #index = 0;
  #commandNumber = 0;
  #opNumber = 0;
  #part: CommandPart = 'all';
  #isSuspect = false;
  /** The running command, decoded in advance only if it is suspect or if requests are being skipped. */
  #logged: LoggedCommand | null = null;

  constructor(machine: KvStateMachine, options: GuardOptions) {
    this.#machine = machine;
    this.#options = options;
    machine.gate = this;
  }

  /** Like `KvStateMachine.apply`. Throws a `FatalRequestError` at a request that is known or found to be fatal. */
  readonly apply = (bytes: Uint8Array, stampMs: number, beginsEntry: boolean, index: number): Reply => {
    const { record, skipper } = this.#options;
    if (beginsEntry) {
      this.#index = index;
      this.#commandNumber = 0;
      this.#isSuspect = record?.isSuspect(index) === true;
      record?.mark(index);
    }
    this.#commandNumber++;
    this.#opNumber = 0;
    this.#part = 'all';
    this.#logged = null;
    try {
      return this.#isSuspect || skipper?.concerns(index) === true
        ? this.#applyClosely(bytes, stampMs, beginsEntry)
        : this.#machine.apply(bytes, stampMs, beginsEntry, index);
    } catch (error) {
      if (error instanceof FatalRequestError || isDamage(error) || isSystemError(error)) throw error;
      throw this.#blame(bytes, this.#part, `throws ${printable(Buffer.from(String(error)))}`, error);
    }
  };

  admit(op: Op, batch: BatchCommand): OpResult | null {
    const { skipper, admit, onSuspect } = this.#options;
    const part = batch.atomic ? 'all' : this.#opNumber + 1;
    this.#opNumber++;
    this.#enter(part);
    const logged = this.#logged;
    if (logged !== null && skipper?.skips(logged, part) === true) return SKIPPED;
    if (logged !== null && this.#isSuspect)
      onSuspect?.(nameRequest(logged, part, this.#machine.replayed.access));
    return admit?.(op, batch) === false ? failed('deferred') : null;
  }

  end(): void {
    this.#enter('all');
  }

  get #at(): string {
    return `${this.#index}:${this.#commandNumber}:`;
  }

  #enter(part: CommandPart): void {
    this.#part = part;
    if (this.#isSuspect) this.#options.record?.mark(`${this.#at}${part}`);
  }

  #applyClosely(bytes: Uint8Array, stampMs: number, beginsEntry: boolean): Reply {
    const { record, skipper, triesAgain, onSuspect } = this.#options;
    const machine = this.#machine;
    const at = this.#at;
    const known = [...(record?.fatal ?? [])].filter(
      ([position]) => position.startsWith(at) && skipper?.positions.has(position) !== true,
    );
    const [first] = known;
    if (first !== undefined && !triesAgain) throw this.#blame(bytes, partOf(first[0]), first[1]);
    this.#enter('raw');
    const isUnreadable = skipper?.positions.has(`${at}raw`) === true;
    const logged = { at, command: isUnreadable ? null : decodeCommand(bytes, machine.release) };
    this.#logged = logged;
    this.#enter('all');
    const isBatch = logged.command?.command === 'batch';
    const isDropped = !isBatch && skipper?.skips(logged, isUnreadable ? 'raw' : 'all') === true;
    if (!isBatch && !isDropped && this.#isSuspect)
      onSuspect?.(nameRequest(logged, 'all', machine.replayed.access));
    const reply = machine.apply(isDropped ? NOTHING : bytes, stampMs, beginsEntry, this.#index);
    if (this.#isSuspect) record?.acquit(known.map(([position]) => position));
    skipper?.applied(logged, reply, this.#opNumber > 0);
    return reply;
  }

  #blame(bytes: Uint8Array, part: CommandPart, cause: string, error?: unknown): FatalRequestError {
    const request = this.#name(bytes, part);
    this.#options.record?.blame(request.position, cause);
    return new FatalRequestError({ ...request, cause }, error);
  }

  #name(bytes: Uint8Array, part: CommandPart): LoggedRequest {
    const { release } = this.#machine;
    const { access } = this.#machine.replayed;
    const at = this.#at;
    try {
      return nameRequest(
        { at, command: part === 'raw' ? null : decodeCommand(bytes, release) },
        part,
        access,
      );
    } catch {
      return nameRequest({ at, command: null }, 'raw', access);
    }
  }
}

function partOf(position: string): CommandPart {
  const part = position.slice(position.lastIndexOf(':') + 1);
  return part === 'all' || part === 'raw' ? part : Number(part);
}
