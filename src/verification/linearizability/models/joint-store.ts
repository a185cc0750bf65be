import type { Invocation, KeyCondition, KeyInvocation, Operation, OperationResult } from '../history.ts';
import { isRead } from '../kinds.ts';
import { showText, type Text } from '../text.ts';
import { answersOf } from '../transactions.ts';
import { BranchingStore } from './branching-store.ts';
import type { Candidate, Guide, PreparedModel } from './model.ts';
import { VersionOrder } from './version-order.ts';
import {
  absentFromStart,
  expiredBy,
  stateKey,
  withoutVersion,
  type VersionedState,
} from './versioned-state.ts';

/** The cost of one step on a multi-key state, relative to a step on a simple single-key state. */
const STEP_WEIGHT = 10;

/** The state of each key, indexed by key number. */
type Joint = readonly VersionedState[];

/** All possible joint states. There is at least one. */
type Joints = readonly Joint[];

/** A single-key operation: its index in the single-key store, and the number of its key. */
interface Part {
  readonly i: number;
  readonly key: number;
}

/** A transaction. Reads without a response are omitted, because they constrain nothing. */
interface Plan {
  readonly conditions: readonly Part[];
  /** Whether the conditions held, or null if that is unknown. */
  readonly held: boolean | null;
  readonly ifHeld: readonly (Part | Plan)[];
  readonly otherwise: readonly (Part | Plan)[];
}

/** One possible branch of a transaction: the state that it implies and the steps that it runs. */
interface Chosen {
  readonly joint: Joint;
  readonly parts: readonly Part[];
}

/** The versioned model for several keys that transactions change together. */
export class JointStore implements PreparedModel<Joints> {
  readonly initial: Joints;
  readonly #candidates: readonly Candidate[];
  readonly #numbers = new Map<Text, number>();
  /** The single-key operation or transaction plan of each candidate. */
  readonly #asked: readonly (Part | Plan)[];
  /** The numbers of the keys that each candidate touches. */
  readonly #keys: readonly (readonly number[])[];
  /** A single-key store over the candidates, followed by the conditions and steps of their transactions. */
  readonly #single: BranchingStore;

  constructor(candidates: readonly Candidate[], toleranceMs: number) {
    this.#candidates = candidates;
    const parts = [...candidates];
    this.#asked = candidates.map((candidate, i) => {
      const { operation } = candidate;
      return operation.kind === 'transaction'
        ? this.#planOf(candidate, operation, operation.result, parts)
        : { i, key: this.#numberOf(operation.key) };
    });
    this.#keys = this.#asked.map((asked) => [...new Set(numbersIn(asked))]);
    this.#single = new BranchingStore(parts, toleranceMs, (i) => i >= candidates.length);
    this.initial = [Array.from(this.#numbers, () => absentFromStart)];
  }

  step(joints: Joints, i: number): Joints | undefined {
    const asked = this.#asked[i] as Part | Plan;
    const next = distinct(
      joints.flatMap((joint) => ('i' in asked ? this.#do(joint, asked) : this.#transact(joint, i, asked))),
    );
    if (next.length === 0) return undefined;
    const isSame = next.length === joints.length && next.every((joint, at) => joint === joints[at]);
    return isSame ? joints : next;
  }

  isObserver(i: number): boolean {
    return this.#onlyObserves(this.#asked[i] as Part | Plan);
  }

  effectOf(i: number): string | undefined {
    const asked = this.#asked[i] as Part | Plan;
    const effect = 'i' in asked ? this.#single.effectOf(i) : undefined;
    return effect === undefined ? undefined : `${this.#keys[i]?.join()} ${effect}`;
  }

  weightOf(joints: Joints): number {
    return STEP_WEIGHT * joints.length;
  }

  guide(): Guide<Joints> {
    const least = this.#candidates.map(({ operation }) => this.#leastVersions(operation));
    const orders = Array.from(
      this.#numbers.values(),
      (key) => new VersionOrder(this.#candidates, (_, i) => least[i]?.get(key)),
    );
    const ordersOf = (i: number): VersionOrder[] =>
      (this.#keys[i] ?? []).map((key) => orders[key] as VersionOrder);
    return {
      take: (i) => ordersOf(i).forEach((order) => order.take(i)),
      untake: (i) => ordersOf(i).forEach((order) => order.untake(i)),
      keyOf: (joints) => joints.map(jointKey).sort().join('|'),
      isHopeless: (joints) =>
        joints.every((joint) => joint.some(({ floor }, key) => orders[key]?.isPassed(floor) === true)),
      isUseful: () => true,
    };
  }

  describe(joints: Joints): string {
    const texts = joints.map((joint) =>
      Array.from(
        this.#numbers,
        ([name, key]) => `${showText(name)}: ${this.#single.describe([joint[key] as VersionedState])}`,
      ).join(', '),
    );
    return texts.join('; or ');
  }

  whyNot(joints: Joints, i: number): string {
    const asked = this.#asked[i] as Part | Plan;
    if ('i' in asked)
      return this.#single.whyNot(
        joints.map((joint) => joint[asked.key] as VersionedState),
        i,
      );
    const isPossible = joints.some((joint) => this.#choose(joint, asked).length > 0);
    const held = asked.held === true ? 'its conditions held' : 'one of its conditions did not hold';
    return `${isPossible ? 'its answers do not fit together' : held}, but the keys are ${this.describe(joints)}`;
  }

  #numberOf(key: Text): number {
    const number = this.#numbers.get(key) ?? this.#numbers.size;
    this.#numbers.set(key, number);
    return number;
  }

  /** Builds the plan of a transaction and appends its conditions and steps to `parts`. */
  #planOf(
    candidate: Candidate,
    { conditions = [], ifHeld = [], otherwise = [] }: KeyInvocation,
    result: OperationResult | undefined,
    parts: Candidate[],
  ): Plan {
    const { client, callMs, returnMs, outcome } = candidate.operation;
    const add = (asked: Invocation, answer: OperationResult | undefined): Part => {
      const operation: Operation = { ...asked, client, callMs, returnMs, outcome };
      parts.push({
        ...candidate,
        operation: answer === undefined ? operation : { ...operation, result: answer },
      });
      return { i: parts.length - 1, key: this.#numberOf(asked.key) };
    };
    const stepsOf = (steps: readonly Invocation[], isTaken: boolean): (Part | Plan)[] =>
      steps.flatMap((step, at): readonly (Part | Plan)[] => {
        const answer = isTaken ? result?.results?.[at] : undefined;
        if (step.kind === 'transaction') return [this.#planOf(candidate, step, answer, parts)];
        return answer === undefined && isRead(step.kind) ? [] : [add(step, answer)];
      });
    return {
      conditions: conditions.map((condition) => add(...observationOf(condition))),
      held: result?.held ?? null,
      ifHeld: stepsOf(ifHeld, result?.held === true),
      otherwise: stepsOf(otherwise, result?.held === false),
    };
  }

  #do(joint: Joint, { i, key }: Part): Joint[] {
    const state = joint[key] as VersionedState;
    const next = this.#single.step([state], i) ?? [];
    return next.map((each) => (each === state ? joint : joint.with(key, each)));
  }

  /** Steps through a transaction. Keys can expire before or after a transaction, but not during it. */
  #transact(joint: Joint, i: number, plan: Plan): Joint[] {
    const { operation, returnMs } = this.#candidates[i] as Candidate;
    const keys = this.#keys[i] ?? [];
    if (keys.some((key) => returnMs < (joint[key] as VersionedState).notBeforeMs)) return [];
    const reached = this.#run(joint, plan);
    // If the transaction leaves the state unchanged, any expiry can be deferred. Without a response, an expiry may
    // also select another branch.
    if (operation.outcome === 'ok' && reached.length === 1 && reached[0] === joint) return reached;
    let before: Joint[] = [joint];
    for (const key of keys)
      before = before.flatMap((each) => {
        const gone = expiredBy(each[key] as VersionedState, returnMs);
        return gone === undefined ? [each] : [each, each.with(key, gone)];
      });
    return [...reached, ...before.slice(1).flatMap((each) => this.#run(each, plan))];
  }

  /** Returns the states that result from every possible branch of the transaction. */
  #run(joint: Joint, plan: Plan): Joint[] {
    return this.#choose(joint, plan).flatMap(({ joint, parts }) =>
      parts.reduce<Joint[]>((joints, part) => joints.flatMap((each) => this.#do(each, part)), [joint]),
    );
  }

  /** Returns the possible branches. All conditions, including nested ones, are evaluated before any step runs. */
  #choose(joint: Joint, { conditions, held, ifHeld, otherwise }: Plan): Chosen[] {
    const add = (chosen: Chosen[], step: Part | Plan): Chosen[] =>
      chosen.flatMap(({ joint, parts }) =>
        'i' in step
          ? [{ joint, parts: [...parts, step] }]
          : this.#choose(joint, step).map((inner) => ({ ...inner, parts: [...parts, ...inner.parts] })),
      );
    const branches = held === null ? [true, false] : [held];
    return branches.flatMap((branch) =>
      this.#decided(joint, conditions, branch).flatMap((joint) =>
        (branch ? ifHeld : otherwise).reduce(add, [{ joint, parts: [] }]),
      ),
    );
  }

  /** Returns the states in which all conditions hold or, if `held` is false, at least one fails. */
  #decided(joint: Joint, conditions: readonly Part[], held: boolean): readonly Joint[] {
    if (!held) return distinct(conditions.flatMap((condition) => this.#without(joint, condition)));
    return conditions.reduce<Joint[]>(
      (joints, condition) => joints.flatMap((each) => this.#do(each, condition)),
      [joint],
    );
  }

  #without(joint: Joint, condition: Part): Joint[] {
    const state = joint[condition.key] as VersionedState;
    const { version } = this.#single.operation(condition.i);
    if (version === undefined || state.value === 0)
      return this.#do(joint, condition).length === 0 ? [joint] : [];
    const other = withoutVersion(state, version);
    if (other === undefined) return [];
    return [other === state ? joint : joint.with(condition.key, other)];
  }

  #onlyObserves(asked: Part | Plan): boolean {
    if ('i' in asked) return this.#single.isObserver(asked.i);
    const { held, ifHeld, otherwise } = asked;
    return held !== null && (held ? ifHeld : otherwise).every((step) => this.#onlyObserves(step));
  }

  /** Returns the lowest version that the operation wrote or saw, by key number. */
  #leastVersions(operation: Operation): ReadonlyMap<number, number> {
    const least = new Map<number, number>();
    const note = (key: Text, version: number | undefined): void => {
      const number = this.#numberOf(key);
      if (version !== undefined) least.set(number, Math.min(version, least.get(number) ?? Infinity));
    };
    const { kind, key, version, result } = operation;
    for (const answer of answersOf(operation, result)) note(answer.key, answer.result?.version);
    if (kind === 'cas' && result?.status === 'ok') note(key, version);
    return least;
  }
}

/** Expresses a condition that held as an equivalent successful operation. */
function observationOf({ key, version, value, when }: KeyCondition): [Invocation, OperationResult] {
  if (version !== undefined) return [{ kind: 'check', key, version }, { status: 'ok' }];
  if (when === 'absent') return [{ kind: 'check', key, when }, { status: 'ok' }];
  return [{ kind: 'get', key }, value === undefined ? { status: 'ok' } : { status: 'ok', value }];
}

function* numbersIn(asked: Part | Plan): Generator<number> {
  if ('i' in asked) yield asked.key;
  else for (const part of [...asked.conditions, ...asked.ifHeld, ...asked.otherwise]) yield* numbersIn(part);
}

const jointKey = (joint: Joint): string => joint.map(stateKey).join('/');

const distinct = (joints: readonly Joint[]): Joints =>
  joints.length <= 1 ? joints : [...new Map(joints.map((joint) => [jointKey(joint), joint])).values()];
