/** The history of the requests on a few Redis keys, and its linearizability check. */
import type { Guide, PreparedModel } from '../../linearizability/models/model.ts';
import { Search } from '../../linearizability/search.ts';
import { inModelOrder, runBlock, runCommand, type Keys } from './model.ts';
import type { Args, Reply } from './resp-client.ts';

const CHECK_STEPS_MAX = 400_000;

/** One atomic step: a command (including WATCH), a MULTI block or a script. */
export interface Request {
  readonly form: 'command' | 'multi' | 'script';
  readonly commands: readonly Args[];
  /** Pairs a WATCH command with its MULTI block. */
  readonly watch?: string;
}

export interface Operation extends Request {
  readonly client: string;
  readonly callMs: number;
  /** Infinity while the outcome is unknown. */
  returnMs: number;
  /** The operations that precede this one in its pipeline. */
  readonly after: readonly Operation[];
  /** In JSON, once it has arrived. */
  reply?: string;
}

interface State {
  readonly keys: Keys;
  /** The key of each WATCH, until the key changes or the MULTI block runs. */
  readonly watches: Readonly<Record<string, string>>;
}

const READS =
  /^(exists|get|llen|lrange|hget|hlen|hgetall|sismember|scard|smembers|zscore|zrank|zcard|zrange|xlen|xrange)$/;

export const isRead = ({ commands, watch }: Request): boolean =>
  watch === undefined && commands.every(([name = '']) => READS.test(name));

export class RedisHistory {
  readonly #operations = new Set<Operation>();
  /** The number of writes with an unknown outcome. Each one multiplies the checker's work. */
  unknownCount = 0;

  call(operation: Operation): void {
    this.#operations.add(operation);
  }

  answered(operation: Operation, reply: Reply, nowMs: number): void {
    const { form, commands } = operation;
    const sorted =
      form === 'command' || !Array.isArray(reply)
        ? inModelOrder(commands[0] ?? [], reply)
        : (reply as readonly Reply[]).map((item, at) => inModelOrder(commands[at] ?? [], item));
    operation.reply = JSON.stringify(sorted);
    operation.returnMs = nowMs;
  }

  /** Records that the operation was not executed and never will be. */
  failed(operation: Operation): void {
    this.#operations.delete(operation);
  }

  unknown(operation: Operation): void {
    if (isRead(operation) || operation.commands[0]?.[0] === 'watch') this.failed(operation);
    else this.unknownCount++;
  }

  /** Returns `ok`, `unknown` if the budget has run out, or the violation. */
  check(): 'ok' | 'unknown' | { readonly violation: string } {
    const model = new RedisModel([...this.#operations]);
    const verdict = new Search(model, model.operations).run(CHECK_STEPS_MAX);
    return verdict === 'illegal' ? { violation: model.explain() } : verdict === 'open' ? 'unknown' : verdict;
  }
}

const shorten = (text: string): string => (text.length > 300 ? `${text.slice(0, 300)}…` : text);

class RedisModel implements PreparedModel<State> {
  readonly initial: State = { keys: {}, watches: {} };
  readonly operations: readonly Operation[];
  readonly #placed = new Set<Operation>();
  /** The latest point that any order has reached: the unplaced operation that returned first, and the state before it. */
  #furthest = { i: 0, state: this.initial };
  /** The indexes of the operations, in order of return. */
  readonly #byReturn: readonly number[];

  constructor(operations: readonly Operation[]) {
    this.operations = operations;
    this.#byReturn = [...operations.keys()]
      .filter((i) => this.#at(i).reply !== undefined)
      .sort((a, b) => this.#at(a).returnMs - this.#at(b).returnMs);
    this.#furthest.i = this.#byReturn[0] ?? 0;
  }

  step(state: State, i: number): State | undefined {
    const { reply: given } = this.#at(i);
    const { next, reply } = run(state, this.#at(i));
    return given === undefined || given === JSON.stringify(reply) ? next : undefined;
  }

  isObserver(i: number): boolean {
    return isRead(this.#at(i));
  }

  effectOf(): undefined {
    return undefined;
  }

  /** Enforces the order of each pipeline. */
  guide(): Guide<State> {
    const placed = this.#placed;
    const recorded = new Set(this.operations);
    let isOutOfOrder = false;
    return {
      take: (i) => {
        const taken = this.#at(i);
        isOutOfOrder =
          taken.after.some(
            (other) => recorded.has(other) && other.reply !== undefined && !placed.has(other),
          ) ||
          (taken.reply === undefined && [...placed].some(({ after }) => after.includes(taken)));
        placed.add(taken);
      },
      untake: (i) => void placed.delete(this.#at(i)),
      keyOf: (state) => this.describe(state),
      isHopeless: (state) => {
        if (!isOutOfOrder) this.#reached(state);
        return isOutOfOrder;
      },
      isUseful: () => true,
    };
  }

  describe({ keys, watches }: State): string {
    const sorted = (record: object): unknown => Object.entries(record).sort(([a], [b]) => (a < b ? -1 : 1));
    return JSON.stringify([sorted(keys), sorted(watches)]);
  }

  whyNot(state: State, i: number): string {
    const { client, form, commands, reply = '', callMs, returnMs } = this.#at(i);
    const text = shorten(commands.map((args) => args.join(' ')).join(', '));
    const expected = shorten(JSON.stringify(run(state, this.#at(i)).reply));
    const times = `${callMs.toFixed(3)} to ${returnMs.toFixed(3)} ms`;
    return `the ${form} "${text}" of ${client} (${times}) returned ${shorten(reply)}, but the closest order gives ${expected}`;
  }

  /** Describes the first operation that fits into no order. */
  explain(): string {
    return this.whyNot(this.#furthest.state, this.#furthest.i);
  }

  #reached(state: State): void {
    const i = this.#byReturn.find((each) => !this.#placed.has(this.#at(each)));
    if (i !== undefined && this.#at(i).returnMs > this.#at(this.#furthest.i).returnMs)
      this.#furthest = { i, state };
  }

  #at(i: number): Operation {
    return this.operations[i] as Operation;
  }
}

/** Returns the same state object if nothing changes. */
function run(
  state: State,
  { form, commands, watch, reply: given }: Operation,
): { next: State; reply: Reply } {
  const [args = []] = commands;
  if (watch !== undefined && form === 'command')
    return { next: { ...state, watches: { ...state.watches, [watch]: args[1] as string } }, reply: '+OK' };
  const watched = watch === undefined ? undefined : state.watches[watch];
  // The store tracks missing keys by their hashes, so it may abort a block that watches one without need.
  const isAborted =
    watch !== undefined && (watched === undefined || (given === 'null' && !(watched in state.keys)));
  const keys = { ...state.keys };
  const reply = isAborted ? null : form === 'command' ? runCommand(keys, args) : runBlock(keys, commands);
  const isSame = (key: string): boolean => keys[key] === state.keys[key];
  if (watched === undefined && Object.keys({ ...state.keys, ...keys }).every(isSame))
    return { next: state, reply };
  const watches = Object.entries(state.watches).filter(([id, key]) => id !== watch && isSame(key));
  return { next: { keys, watches: Object.fromEntries(watches) }, reply };
}
