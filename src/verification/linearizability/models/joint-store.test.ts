import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng, type Prng } from '../../../base/prng.ts';
import { checkHistory, type Verdict } from '../checker.ts';
import { history, operation, type Span } from '#test/support/verification/linearizability/handmade.js';
import type { Invocation, KeyCondition, Operation, OperationResult } from '../history.ts';
import { transactionOf } from '../transactions.ts';
import { full, sample } from '#test/support/full.js';

const verdictOf = (...operations: Operation[]): Verdict =>
  checkHistory(history(operations, { model: 'versioned', clockToleranceMs: 0 })).verdict;

const set = (key: string, value: string): Invocation => ({ kind: 'set', key, value });
const getm = (key: string): Invocation => ({ kind: 'getm', key });
const seen = (value: string, version: number): OperationResult => ({ status: 'ok', value, version });
const missing: OperationResult = { status: 'not-found' };
const made = (version: number): OperationResult => ({ status: 'ok', version });

/** Builds a transaction with a known result. */
const transaction = (
  span: Span,
  conditions: readonly KeyCondition[],
  held: boolean,
  steps: readonly (readonly [Invocation, OperationResult])[],
): Operation =>
  operation(
    't',
    span,
    { kind: 'transaction', conditions, [held ? 'ifHeld' : 'otherwise']: steps.map(([step]) => step) },
    { held, results: steps.map(([, result]) => result) },
  );

const both = (span: Span, value: string, version: number): Operation =>
  transaction(span, [], true, [
    [set('x', value), made(version)],
    [set('y', value), made(version)],
  ]);
const read = (span: Span, x: OperationResult, y: OperationResult): Operation =>
  transaction(span, [], true, [
    [getm('x'), x],
    [getm('y'), y],
  ]);

test('a transaction is never partly visible', () => {
  const writes = [both([0, 9], '1', 2), both([0, 9], '2', 4)];
  assert.equal(verdictOf(...writes, read([0, 9], seen('1', 2), seen('1', 2))), 'ok');
  assert.equal(verdictOf(...writes, read([0, 9], seen('1', 2), seen('2', 4))), 'illegal');
  assert.equal(verdictOf(...writes, read([0, 9], missing, seen('1', 2))), 'illegal');
  const single = operation('r', [10, 11], getm('y'), seen('1', 2));
  assert.equal(verdictOf(...writes, single), 'illegal', 'the later one has changed both');
});

test('a transaction takes the branch that its conditions select', () => {
  const first = operation('a', [0, 1], set('x', '1'), made(1));
  const decided = (condition: Omit<KeyCondition, 'key'>, held: boolean): Verdict =>
    verdictOf(first, transaction([2, 3], [{ key: 'x', ...condition }], held, [[set('y', '2'), made(2)]]));
  const conditions = [
    { version: 1 },
    { value: '1' },
    { when: 'present' },
    { version: 3 },
    { value: '3' },
    { when: 'absent' },
  ] as const;
  for (const [at, condition] of conditions.entries()) {
    assert.equal(decided(condition, at < 3), 'ok', JSON.stringify(condition));
    assert.equal(decided(condition, at >= 3), 'illegal', JSON.stringify(condition));
  }
});

test('a transaction without a response took effect completely or not at all', () => {
  const lost = operation('l', [0], { kind: 'transaction', ifHeld: [set('x', '1'), set('y', '1')] });
  const of = (key: string, span: Span, result: OperationResult): Operation =>
    operation('r', span, getm(key), result);
  assert.equal(verdictOf(lost, of('x', [1, 2], seen('1', 3)), of('y', [3, 4], seen('1', 3))), 'ok');
  assert.equal(verdictOf(lost, of('x', [1, 2], missing), of('y', [3, 4], missing)), 'ok');
  assert.equal(verdictOf(lost, of('x', [1, 2], seen('1', 3)), of('y', [3, 4], missing)), 'illegal');
});

test('a value that both branches write does not reveal the branch of a transaction without a response', () => {
  for (const when of ['absent', 'present'] as const) {
    const branches = { ifHeld: [set('y', '1')], otherwise: [set('y', '1')] };
    const lost = operation('l', [0], { kind: 'transaction', conditions: [{ key: 'x', when }], ...branches });
    assert.equal(verdictOf(lost, operation('r', [1, 2], getm('y'), seen('1', 1))), 'ok', when);
  }
});

for (const ttlMs of [0, 10]) {
  test(`a transaction without a response ${ttlMs > 0 ? 'can' : 'cannot'} find a key expired whose TTL is ${ttlMs}`, () => {
    const writes = [
      operation('a', [0, 1], { ...set('x', '1'), ttlMs }, made(1)),
      operation('a', [2, 3], set('y', '1'), made(2)),
    ];
    const conditions = [{ key: 'x', when: 'absent' }] as const;
    const ifHeld = [{ kind: 'delete', key: 'y' }] as const;
    for (const otherwise of [[], [set('z', '1')]]) {
      const lost = operation('l', [20], { kind: 'transaction', conditions, ifHeld, otherwise });
      const verdict = verdictOf(...writes, lost, operation('r', [21, 22], getm('y'), missing));
      assert.equal(verdict, ttlMs > 0 ? 'ok' : 'illegal', JSON.stringify(otherwise));
    }
  });
}

test('transactions with unknown branches cannot make a check exceed its step budget', () => {
  const lost = Array.from({ length: 24 }, (_, i) =>
    operation(`l${i}`, [i], {
      kind: 'transaction',
      conditions: [{ key: 'x', when: 'absent' }],
      ifHeld: [set('x', `${i}`)],
      otherwise: [{ kind: 'delete', key: 'x' }, set('y', `${i}`)],
    }),
  );
  const wrong = operation('r', [100, 101], getm('x'), seen('never written', 1));
  const { verdict } = checkHistory(history([...lost, wrong], { model: 'versioned' }), { stepsMax: 30_000 });
  assert.equal(verdict, 'unknown', 'the search does not finish');
});

test('keys that no transaction links are checked independently', () => {
  const other = operation('o', [0, 1], { ...getm('z') }, seen('1', 1));
  const { keys } = checkHistory(history([both([0, 1], '1', 2), other], { model: 'versioned' }));
  assert.deepEqual(
    keys.map(({ keys, verdict }) => [keys, verdict]),
    [
      [['x', 'y'], 'ok'],
      [['z'], 'illegal'],
    ],
  );
});

// Small random histories, compared with a brute-force search.

interface Cell {
  readonly value: string | null;
  readonly version: number;
}
type Cells = { readonly [key in string]: Cell };

const KEYS = ['x', 'y'];
const nothing: Cells = { x: { value: null, version: 0 }, y: { value: null, version: 0 } };

const holds = (cells: Cells, { key, version, value, when }: KeyCondition): boolean => {
  const cell = cells[key] as Cell;
  if (when !== undefined) return (cell.value === null) === (when === 'absent');
  return cell.value !== null && (version === undefined ? cell.value === value : cell.version === version);
};

/** The highest version that a change may have. */
let versionMax = 0;

/**
 * Returns all states that an operation can produce, given its result if it has one. Conditions are evaluated
 * on `before`.
 */
function outcomes(
  asked: Invocation,
  result: OperationResult | undefined,
  cells: Cells,
  before = cells,
): Cells[] {
  const cell = cells[asked.key] as Cell;
  const says = (status: string): boolean => result === undefined || result.status === status;
  const versions = Array.from({ length: versionMax }, (_, i) => i + 1).filter(
    (each) => each > cell.version && (result?.version ?? each) === each,
  );
  switch (asked.kind) {
    case 'getm': {
      const fits = cell.value === null ? says('not-found') : says('ok') && result?.value === cell.value;
      return result === undefined || (fits && (cell.value === null || result.version === cell.version))
        ? [cells]
        : [];
    }
    case 'set':
      return versions.map((version) => ({ ...cells, [asked.key]: { value: asked.value ?? '', version } }));
    case 'delete':
      if (cell.value === null) return says('not-found') ? [cells] : [];
      if (!says('ok')) return [];
      if (result?.version === undefined) return [{ ...cells, [asked.key]: { ...cell, value: null } }];
      return versions.map((version) => ({ ...cells, [asked.key]: { value: null, version } }));
    default: {
      const held = (asked.conditions ?? []).every((condition) => holds(before, condition));
      if (result !== undefined && result.held !== held) return [];
      const steps = (held ? asked.ifHeld : asked.otherwise) ?? [];
      return steps.reduce<Cells[]>(
        (all, step, at) => all.flatMap((each) => outcomes(step, result?.results?.[at], each, before)),
        [cells],
      );
    }
  }
}

function isLegal(left: readonly Operation[], cells: Cells): boolean {
  if (left.every(({ outcome }) => outcome === 'unknown')) return true;
  const endMs = Math.min(...left.map(({ returnMs }) => returnMs ?? Infinity));
  return left.some(
    (each) =>
      each.callMs <= endMs &&
      outcomes(each, each.result, cells).some((next) =>
        isLegal(
          left.filter((other) => other !== each),
          next,
        ),
      ),
  );
}

const pick = <T>(prng: Prng, list: readonly T[]): T => list[prng.below(list.length)] as T;

function drawStep(prng: Prng, depth: number): Invocation {
  const key = pick(prng, KEYS);
  const kind = pick(prng, [
    'getm',
    'set',
    'set',
    'delete',
    ...(depth > 0 ? (['transaction'] as const) : []),
  ] as const);
  if (kind === 'set') return { kind, key, value: pick(prng, ['a', 'b']) };
  if (kind !== 'transaction') return { kind, key };
  const conditions = Array.from({ length: prng.below(3) }, (): KeyCondition => {
    const what = [
      { version: 1 + prng.below(3) },
      { value: pick(prng, ['a', 'b']) },
      { when: pick(prng, ['absent', 'present'] as const) },
    ];
    return { key: pick(prng, KEYS), ...pick(prng, what) };
  });
  const steps = (): Invocation[] => Array.from({ length: prng.below(3) }, () => drawStep(prng, depth - 1));
  // Add a read, because a transaction must not be empty.
  return transactionOf({ conditions, ifHeld: [...steps(), { kind: 'getm', key }], otherwise: steps() });
}

/** Executes the operation as a store would, with versions that start at 1 for each key. */
function execute(asked: Invocation, cells: Cells, before = cells): [OperationResult, Cells] {
  const cell = cells[asked.key] as Cell;
  const next = (value: string | null): [OperationResult, Cells] => {
    const version = cell.version + 1;
    return [made(version), { ...cells, [asked.key]: { value, version } }];
  };
  if (asked.kind === 'set') return next(asked.value ?? '');
  if (asked.kind === 'delete') return cell.value === null ? [missing, cells] : next(null);
  if (asked.kind === 'getm') return [cell.value === null ? missing : seen(cell.value, cell.version), cells];
  const held = (asked.conditions ?? []).every((condition) => holds(before, condition));
  let after = cells;
  const results = ((held ? asked.ifHeld : asked.otherwise) ?? []).map((step) => {
    const [result, changed] = execute(step, after, before);
    after = changed;
    return result;
  });
  return [{ status: 'ok', held, results }, after];
}

/** Returns the result with one detail altered. */
function otherAnswer(prng: Prng, result: OperationResult): OperationResult {
  if (result.held !== undefined) {
    const results = result.results ?? [];
    if (results.length === 0) return result;
    const at = prng.below(results.length);
    return { ...result, results: results.with(at, otherAnswer(prng, results[at] as OperationResult)) };
  }
  if (result.version !== undefined && prng.chance(0.5))
    return { ...result, version: Math.max(1, result.version + pick(prng, [-1, 1])) };
  return result.value === undefined ? result : { ...result, value: pick(prng, ['a', 'b']) };
}

test('the verdict matches brute force on small histories with transactions', () => {
  const verdicts = { ok: 0, illegal: 0 };
  const runs = full ? 5_000 : sample(1_000);
  for (let seed = 0; seed < runs; seed++) {
    const prng = createPrng(seed);
    let cells = nothing;
    const operations = Array.from({ length: 5 }, (_, at): Operation => {
      const asked = drawStep(prng, 2);
      const callMs = 2 * at - prng.below(5);
      const isLost = prng.chance(0.2);
      const isDone = !isLost || prng.chance(0.5);
      const [result, after] = execute(asked, cells);
      if (isDone) cells = after;
      const base = { ...asked, client: 'c', callMs };
      if (isLost) return { ...base, returnMs: null, outcome: 'unknown' };
      return { ...base, returnMs: 2 * at + 1 + prng.below(5), outcome: 'ok', result };
    });
    const drawn = operations.map((each, at) => {
      const isChanged = seed % 4 !== 0 && at >= 3 && each.result !== undefined;
      return isChanged ? { ...each, result: otherAnswer(prng, each.result) } : each;
    });
    const lost = JSON.stringify(drawn.filter(({ outcome }) => outcome === 'unknown'));
    const mentioned = [...JSON.stringify(drawn).matchAll(/"version":(\d+)/g)].map(([, version]) =>
      Number(version),
    );
    versionMax = Math.max(0, ...mentioned) + [...lost.matchAll(/"kind":"set"/g)].length;
    const expected = isLegal(drawn, nothing) ? 'ok' : 'illegal';
    verdicts[expected]++;
    const header = { model: 'versioned', versionScope: 'key' } as const;
    const { verdict } = checkHistory(history(drawn, header));
    assert.equal(verdict, expected, `seed ${seed}: ${JSON.stringify(drawn, null, 1)}`);
  }
  assert.ok(verdicts.ok > runs / 10 && verdicts.illegal > runs / 10, JSON.stringify(verdicts));
});
