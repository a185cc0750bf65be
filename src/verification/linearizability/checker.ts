import { invalid } from '../../common/errors.ts';
import { Budget, type Limit } from './budget.ts';
import { diagnose, replay } from './diagnosis.ts';
import { modelNames, type History, type ModelName, type Operation } from './history.ts';
import { kinds, knows } from './kinds.ts';
import { appendModel } from './models/append.ts';
import type { Candidate, Model, PreparedModel } from './models/model.ts';
import { registerModel } from './models/register.ts';
import { versionedModel } from './models/versioned.ts';
import { candidatesOf, partitionByKey, type Partition } from './partition.ts';
import { openSearch, type Search } from './search.ts';
import { clientName, showText, type Text } from './text.ts';
import { narrowByVersion, type VersionFault } from './versions.ts';

/** The result of a check. `unknown` means that a budget ran out first. */
export type Verdict = 'ok' | 'illegal' | 'unknown';

export interface CheckOptions {
  /**
   * The model to check against. Defaults to the one in the history's header, or the simplest that supports
   * its operations.
   */
  readonly model?: ModelName;
  /** The maximum number of search steps over all keys. This budget is deterministic. Default: 50 million. */
  readonly stepsMax?: number;
  /** The maximum memory for visited configurations over all keys. Default: 1 GiB. */
  readonly memoryBytesMax?: number;
  /** Called every few thousand steps. Returning true stops the check, and undecided keys get the verdict `unknown`. */
  readonly shouldStop?: () => boolean;
}

/** The result for one key. Operations are identified by their index in the history. */
export interface KeyResult {
  readonly key: Text;
  /** This key and the keys that transactions link to it, which are checked together. */
  readonly keys: readonly Text[];
  readonly verdict: Verdict;
  /** The operations that were checked, including optional ones. */
  readonly operations: readonly number[];
  /**
   * A legal order. For the verdict `ok` it covers all operations; for `illegal`, those that returned before
   * the blocked one; for `unknown`, those linearized when the budget ran out. Optional operations may be
   * missing.
   */
  readonly order: readonly number[];
  /** Returns a readable description of the state after each operation in `order`. */
  readonly states: () => readonly string[];
  /** The operation that cannot be linearized. Present if the verdict is `illegal`. */
  readonly blocked?: Blocked;
}

/** An operation that fits into no legal order. */
export interface Blocked {
  readonly operation: number;
  /** Why the operation cannot follow `order`. */
  readonly reason: string;
  /** The state at the end of `order`. */
  readonly state: string;
  /** True if this is known to be the first operation whose return makes the history illegal. */
  readonly isFirst: boolean;
}

export interface CheckResult {
  readonly verdict: Verdict;
  readonly model: ModelName;
  /** The number of operations checked. Failed operations and reads without a response are excluded. */
  readonly checked: number;
  readonly keys: readonly KeyResult[];
  /** Versions that contradict each other regardless of the order of operations on each key. */
  readonly versionFaults: readonly VersionFault[];
  readonly steps: number;
  /** The limit that was reached, if any verdict is `unknown`. */
  readonly limit?: Limit;
}

const models: Record<ModelName, Model> = {
  register: registerModel,
  append: appendModel,
  versioned: versionedModel,
};

const STEPS_MAX = 50_000_000;
const MEMORY_BYTES_MAX = 2 ** 30;
/** Diagnosing illegal keys gets a second budget of the same size, capped at this value. */
const DIAGNOSIS_STEPS_MAX = 10_000_000;
const FIRST_SLICE_STEPS = 65_536;
/** The largest slice. It uses at most about 50 MiB, and memory is checked only between slices. */
const LAST_SLICE_STEPS = 1_048_576;

/**
 * Decides whether a history is linearizable: whether the operations have a total order in which every result
 * is correct and no operation precedes one that returned before it was called. Throws `INVALID_ARGUMENT` if
 * the model does not support one of the operations.
 */
export function checkHistory(history: History, options: CheckOptions = {}): CheckResult {
  const { header } = history;
  const model = models[options.model ?? header.model ?? guessModel(history.operations)];
  refuseUnknownKinds(history.operations, model.name);
  const candidates = candidatesOf(history.operations);
  const narrowed =
    model.name === 'versioned' ? narrowByVersion(candidates, header.versionScope ?? 'store') : candidates;
  const versionFaults = narrowed.filter((each): each is VersionFault => 'message' in each);
  const usable = versionFaults.length > 0 ? candidates : (narrowed as Candidate[]);

  const shouldStop = options.shouldStop ?? ((): boolean => false);
  const stepsMax = options.stepsMax ?? STEPS_MAX;
  const budget = new Budget(stepsMax, shouldStop);
  const diagnosisBudget = new Budget(Math.min(stepsMax, DIAGNOSIS_STEPS_MAX), shouldStop);
  const partitions = partitionByKey(usable);
  const searches = searchAll(partitions, model, history, budget, options.memoryBytesMax ?? MEMORY_BYTES_MAX);
  const keys = searches.searched.map((searched) => keyResult(searched, model, history, diagnosisBudget));
  const verdicts = new Set(keys.map(({ verdict }) => verdict));
  const verdict =
    verdicts.has('illegal') || versionFaults.length > 0
      ? 'illegal'
      : verdicts.has('unknown')
        ? 'unknown'
        : 'ok';
  return {
    verdict,
    model: model.name,
    checked: candidates.length,
    keys,
    versionFaults,
    steps: budget.stepsTaken + diagnosisBudget.stepsTaken,
    ...(searches.limit === undefined ? {} : { limit: searches.limit }),
  };
}

/** Returns the simplest model that supports all operations. */
function guessModel(operations: readonly Operation[]): ModelName {
  const known = (model: ModelName): boolean => operations.every((operation) => knows(model, operation));
  return modelNames.find(known) ?? 'versioned';
}

function refuseUnknownKinds(operations: readonly Operation[], model: ModelName): void {
  for (const operation of operations) {
    if (knows(model, operation)) continue;
    const { kind, key, client } = operation;
    const isKnown = kinds[kind].models.includes(model);
    const what = isKnown ? `${kind} with conditions or versions` : kind;
    const message = `the ${model} model does not support ${what} (key ${showText(key)}, ${clientName(client)})`;
    throw invalid(`${message}; check each model's operations separately`);
  }
}

interface Searched {
  readonly partition: Partition;
  readonly verdict: Verdict;
  /** The linearization found so far, as indexes into the partition. */
  readonly order: readonly number[];
}

/** A search that had not finished at the end of its last slice. */
interface OpenSearch {
  readonly position: number;
  readonly search: Search<unknown>;
}

/** Searches the keys round-robin in growing slices, so that one hard key cannot starve the others. */
function searchAll(
  partitions: readonly Partition[],
  model: Model,
  { header }: History,
  budget: Budget,
  memoryBytesMax: number,
): { readonly searched: Searched[]; readonly limit: Limit | undefined } {
  const searched: Searched[] = partitions.map((partition) => ({ partition, verdict: 'unknown', order: [] }));
  let limit: Limit | undefined;
  const slice = ({ position, search }: OpenSearch, steps: number): boolean => {
    const verdict = budget.run(search, steps);
    const isOpen = verdict === 'open';
    if (!isOpen || budget.limit !== undefined) {
      const { partition } = searched[position] as Searched;
      searched[position] = { partition, verdict: isOpen ? 'unknown' : verdict, order: search.order };
    }
    return isOpen;
  };
  let open: OpenSearch[] = [];
  for (const [position, { candidates }] of partitions.entries()) {
    const each = { position, search: openSearch(model, candidates, header) };
    if (slice(each, FIRST_SLICE_STEPS)) open.push(each);
    if (releaseMemory(open, memoryBytesMax)) limit = 'memory';
  }
  for (let steps = FIRST_SLICE_STEPS; open.length > 0 && budget.limit === undefined;) {
    steps = Math.min(steps * 2, LAST_SLICE_STEPS);
    const next: OpenSearch[] = [];
    for (const each of open) if (slice(each, steps)) next.push(each);
    open = next;
    if (releaseMemory(open, memoryBytesMax)) limit = 'memory';
  }
  return { searched, limit: budget.limit ?? limit };
}

/** Abandons the largest searches until the rest fit in `bytesMax`. Returns true if any was abandoned. */
function releaseMemory(open: OpenSearch[], bytesMax: number): boolean {
  let isOver = false;
  const sum = (): number => open.reduce((bytes, { search }) => bytes + search.bytes, 0);
  while (sum() > bytesMax) {
    isOver = true;
    const largest = open.reduce((a, b) => (b.search.bytes > a.search.bytes ? b : a));
    open.splice(open.indexOf(largest), 1);
  }
  return isOver;
}

function keyResult(
  { partition, verdict, order }: Searched,
  model: Model,
  { header }: History,
  budget: Budget,
): KeyResult {
  const { key, keys, candidates } = partition;
  const diagnosis = verdict === 'illegal' ? diagnose(model, header, partition, budget) : undefined;
  const placed = diagnosis?.order ?? order.map((i) => candidates[i] as Candidate);
  const base = {
    key,
    keys,
    verdict,
    operations: candidates.map(({ index }) => index),
    order: placed.map(({ index }) => index),
    states: () => statesOf(model.prepare(candidates, header), candidates, placed),
  };
  if (diagnosis === undefined) return base;
  const { blocked, reason, state, isFirst } = diagnosis;
  return { ...base, blocked: { operation: blocked.index, reason, state, isFirst } };
}

function statesOf(
  prepared: PreparedModel<unknown>,
  candidates: readonly Candidate[],
  order: readonly Candidate[],
): string[] {
  return replay(prepared, candidates, order).map((state) => prepared.describe(state));
}
