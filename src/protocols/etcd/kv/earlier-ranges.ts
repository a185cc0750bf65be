import type { Selection } from '../../../kv/transactions/transaction.ts';
import type { ValueOf } from '../wire/message.ts';
import type { RangeRequest, TxnRequest } from '../wire/messages/kv.ts';
import type { Found } from './range-reader.ts';

type Range = ValueOf<typeof RangeRequest>;

/**
 * The results of a transaction's ranges at earlier revisions, by request. Past revisions never change, so the
 * receiving server reads them before it proposes the transaction. The state machine's result must not depend
 * on how much history each server keeps.
 */
export type EarlierRanges = ReadonlyMap<Range, Found>;

export const isEarlier = ({ revision }: Range): boolean => revision > 0;

export function* earlierRangesIn({ success, failure }: TxnRequest): Generator<Range, undefined> {
  for (const { request_range: range, request_txn: inner } of [...success, ...failure]) {
    if (range !== undefined && isEarlier(range)) yield range;
    if (inner !== undefined) yield* earlierRangesIn(inner);
  }
  return undefined;
}

/** An empty selection that stands in for a range that was read in advance. */
export const nothingOf = (selection: Selection): Selection => {
  const { start } = selection.range;
  return { ...selection, range: { start, end: start }, what: 'count' };
};

/** Copies the values, so that they stay valid beyond this event-loop iteration. */
export const kept = ({ found, ...rest }: Found): Found => ({
  ...rest,
  found: found.map((each) => ({ ...each, value: Buffer.from(each.value) })),
});

export const bytesOf = ({ found }: Found): number =>
  found.reduce((bytes, { key, value }) => bytes + key.length + value.length, 0);
