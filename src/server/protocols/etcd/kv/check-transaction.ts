import { limits } from '../../../../common/limits.ts';
import type { KeyRange, TransactionRequest } from '../../../../api/transaction.ts';
import { EtcdError, refusal } from '../etcd-error.ts';
import type { TxnRequest } from '../wire/messages/kv.ts';

/** Returns false if a transaction has too many operations. Throws if it has too many levels. */
export function fitsOpsLimit({ compare, success, failure }: TxnRequest, opsMax: number, depth = 1): boolean {
  const { transactionDepthMax } = limits;
  if (depth > transactionDepthMax)
    throw new EtcdError(
      'invalidArgument',
      `the transaction is nested too deeply: the limit is ${transactionDepthMax} levels`,
    );
  const ops = Math.max(compare.length, success.length, failure.length);
  return (
    ops <= opsMax &&
    [...success, ...failure].every(
      ({ request_txn: inner }) => inner === undefined || fitsOpsLimit(inner, opsMax - ops, depth + 1),
    )
  );
}

interface Written {
  readonly puts: ReadonlySet<string>;
  readonly deletes: readonly KeyRange[];
}

/** The same keys as sorted ranges that do not overlap, so that `contains` can bisect them. */
function merged(ranges: readonly KeyRange[]): KeyRange[] {
  const result: KeyRange[] = [];
  for (const range of ranges.toSorted((a, b) => (a.start < b.start ? -1 : a.start > b.start ? 1 : 0))) {
    const last = result.at(-1);
    if (last === undefined || (last.end !== null && last.end <= range.start)) result.push(range);
    else if (last.end !== null && (range.end === null || range.end > last.end))
      result[result.length - 1] = { start: last.start, end: range.end };
  }
  return result;
}

function contains(ranges: readonly KeyRange[], key: string): boolean {
  let low = 0;
  for (let high = ranges.length; low < high;) {
    const middle = (low + high) >>> 1;
    if ((ranges[middle] as KeyRange).start <= key) low = middle + 1;
    else high = middle;
  }
  const range = ranges[low - 1];
  return range !== undefined && (range.end === null || key < range.end);
}

/** Adds ranges to lists of `merged` ranges. Each list is less than half as long as the one before, so a range is rarely merged again. */
function addRanges(lists: KeyRange[][], ranges: readonly KeyRange[]): void {
  let list = merged(ranges);
  while ((lists.at(-1)?.length ?? Infinity) <= 2 * list.length) list = merged(list.concat(lists.pop() ?? []));
  lists.push(list);
}

/** Throws if a transaction could put the same key twice, or both put and delete it. */
export function checkKeys({ ifHeld, otherwise }: TransactionRequest): void {
  writtenBy(ifHeld);
  writtenBy(otherwise);
}

function writtenBy(steps: TransactionRequest['ifHeld']): Written {
  // etcd does not check deletes without an end.
  const deletes = [
    merged(steps.flatMap((step) => (step.step === 'delete' && step.range.end !== null ? [step.range] : []))),
  ];
  const puts = new Set<string>();
  const add = (key: string, isElsewhere: boolean): void => {
    if ((puts.has(key) && !isElsewhere) || deletes.some((list) => contains(list, key)))
      throw refusal('duplicateKey');
    puts.add(key);
  };
  for (const step of steps) {
    if (step.step !== 'transaction') continue;
    const ifHeld = writtenBy(step.transaction.ifHeld);
    const otherwise = writtenBy(step.transaction.otherwise);
    for (const key of ifHeld.puts) add(key, false);
    // Only one of the two branches executes.
    for (const key of otherwise.puts) add(key, ifHeld.puts.has(key));
    if (ifHeld.deletes.length + otherwise.deletes.length > 0)
      addRanges(deletes, [...ifHeld.deletes, ...otherwise.deletes]);
  }
  for (const step of steps) if (step.step === 'put') add(step.key, false);
  return { puts, deletes: deletes.flat() };
}
