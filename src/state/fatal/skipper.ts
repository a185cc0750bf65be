import { isDeepStrictEqual } from 'node:util';
import type { Op } from '../../api/ops.ts';
import type { Reply } from '../../api/replies.ts';
import {
  entryIndexOf,
  type CommandPart,
  type LoggedRequest,
  type RequestPosition,
  type SkipReport,
} from '../../common/fatal-request.ts';
import type { KvStateMachine } from '../machine/machine.ts';
import { Dependencies } from './dependencies.ts';
import { nameRequest, opsOf, type LoggedCommand } from './logged-request.ts';

const LISTED_MAX = 100;

/** Chooses the requests that a replay leaves out, and finds the later ones that this affects. */
export class Skipper {
  readonly positions: ReadonlySet<RequestPosition>;
  /** The first entry with a skipped request, or Infinity. */
  readonly firstIndex: number;
  readonly #machine: Pick<KvStateMachine, 'replayed' | 'version'>;
  readonly #skipsCopies: boolean;
  readonly #skipped = new Map<RequestPosition, LoggedRequest>();
  readonly #originals: (readonly unknown[])[] = [];
  readonly #affected: LoggedRequest[] = [];
  #affectedCount = 0;
  #laterCount = 0;
  /** Null until a request has been skipped. */
  #dependencies: Dependencies | null = null;
  #lastSkipIndex = 0;
  /** The operations of the running batch up to this number precede the first skipped request. */
  #earlierOps = 0;

  /** With `skipsCopies`, it also leaves out identical later requests, which a client sends when it gets no reply. */
  constructor(
    machine: Pick<KvStateMachine, 'replayed' | 'version'>,
    positions: Iterable<RequestPosition>,
    skipsCopies: boolean,
  ) {
    this.#machine = machine;
    this.positions = new Set(positions);
    this.firstIndex = Math.min(...[...this.positions].map(entryIndexOf));
    this.#skipsCopies = skipsCopies;
  }

  get report(): SkipReport {
    const counts = { laterCount: this.#laterCount, affectedCount: this.#affectedCount };
    return { skipped: [...this.#skipped.values()], affected: this.#affected, ...counts };
  }

  /** Whether the commands of this entry must be passed to `skips` and `applied`. */
  concerns(index: number): boolean {
    return index >= this.firstIndex;
  }

  /** Call this right before the request would run. */
  skips(logged: LoggedCommand, given: CommandPart): boolean {
    const { at, command } = logged;
    const part = this.positions.has(`${at}all`) ? 'all' : given;
    const position = `${at}${part}`;
    if (this.#skipped.has(position)) return true;
    const ops = command?.command === 'batch' ? opsOf(command, part) : [];
    const content = ops.map(contentOf);
    if (this.positions.has(position)) {
      if (this.#skipsCopies && ops.length > 0) this.#originals.push(content);
    } else if (!this.#originals.some((original) => isDeepStrictEqual(original, content))) return false;
    if (this.#dependencies === null) this.#earlierOps = typeof part === 'number' ? part : 0;
    this.#dependencies ??= new Dependencies(this.#machine.version);
    for (const op of ops) this.#dependencies.add(op);
    this.#lastSkipIndex = entryIndexOf(at);
    this.#skipped.set(position, nameRequest(logged, part, this.#machine.replayed.access));
    return true;
  }

  /** Call this after each command. `hasRun` is false if a batch was refused as a whole, or was a repeat. */
  applied(logged: LoggedCommand, reply: Reply, hasRun: boolean): void {
    const { at, command: batch } = logged;
    const dependencies = this.#dependencies;
    const earlierOps = this.#earlierOps;
    this.#earlierOps = 0;
    if (dependencies === null || batch?.command !== 'batch' || this.#skipped.has(`${at}all`)) return;
    const results = reply.status === 'ok' ? reply.results : [];
    // A skipped change of users or sessions makes the state refuse batches that it would have accepted.
    const isRefused =
      reply.status === 'access-changed' ||
      reply.status === 'session-expired' ||
      results[0]?.status === 'fenced';
    if (!hasRun && !isRefused) return;
    // An entry has one work budget. What the skipped request would have deferred runs now, and again when it is resent.
    const isWhollyAffected =
      isRefused ||
      entryIndexOf(at) === this.#lastSkipIndex ||
      (batch.atomic && batch.ops.some((op) => dependencies.affects(op)));
    for (const [offset, op] of batch.ops.entries()) {
      const part = offset + 1;
      if (part <= earlierOps || this.#skipped.has(`${at}${part}`)) continue;
      if (results[offset]?.status === 'deferred') continue;
      this.#laterCount++;
      if (!isWhollyAffected && !dependencies.affects(op)) continue;
      dependencies.add(op);
      if (this.#affectedCount++ < LISTED_MAX)
        this.#affected.push(nameRequest(logged, part, this.#machine.replayed.access));
    }
  }
}

/** What the client has sent. The rest of a Redis request depends on its server. */
const contentOf = (op: Op): unknown =>
  op.op === 'redis' && op.request !== null ? [op.request.database, op.request.commands] : op;
