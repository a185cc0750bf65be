import { choice, message, type Message, type ValueOf } from '../message.ts';
import { KeyValue, ResponseHeader } from './header.ts';

export const RangeRequest = message('RangeRequest', {
  key: [1, 'bytes'],
  range_end: [2, 'bytes'],
  limit: [3, 'int64'],
  revision: [4, 'int64'],
  sort_order: [5, choice('NONE', 'ASCEND', 'DESCEND')],
  sort_target: [6, choice('KEY', 'VERSION', 'CREATE', 'MOD', 'VALUE')],
  serializable: [7, 'bool'],
  keys_only: [8, 'bool'],
  count_only: [9, 'bool'],
  min_mod_revision: [10, 'int64'],
  max_mod_revision: [11, 'int64'],
  min_create_revision: [12, 'int64'],
  max_create_revision: [13, 'int64'],
});

export const RangeResponse = message('RangeResponse', {
  header: [1, ResponseHeader],
  kvs: [2, KeyValue, 'repeated'],
  more: [3, 'bool'],
  count: [4, 'int64'],
});

export const RangeStreamResponse = message('RangeStreamResponse', { range_response: [1, RangeResponse] });

export const PutRequest = message('PutRequest', {
  key: [1, 'bytes'],
  value: [2, 'bytes'],
  lease: [3, 'id'],
  prev_kv: [4, 'bool'],
  ignore_value: [5, 'bool'],
  ignore_lease: [6, 'bool'],
});

export const PutResponse = message('PutResponse', {
  header: [1, ResponseHeader],
  prev_kv: [2, KeyValue],
});

export const DeleteRangeRequest = message('DeleteRangeRequest', {
  key: [1, 'bytes'],
  range_end: [2, 'bytes'],
  prev_kv: [3, 'bool'],
});

export const DeleteRangeResponse = message('DeleteRangeResponse', {
  header: [1, ResponseHeader],
  deleted: [2, 'int64'],
  prev_kvs: [3, KeyValue, 'repeated'],
});

export const Compare = message('Compare', {
  result: [1, choice('EQUAL', 'GREATER', 'LESS', 'NOT_EQUAL')],
  target: [2, choice('VERSION', 'CREATE', 'MOD', 'VALUE', 'LEASE')],
  key: [3, 'bytes'],
  version: [4, 'int64'],
  create_revision: [5, 'int64'],
  mod_revision: [6, 'int64'],
  value: [7, 'bytes'],
  lease: [8, 'id'],
  range_end: [64, 'bytes'],
});

/** Exactly one of the fields is set. */
export interface RequestOp {
  readonly request_range?: ValueOf<typeof RangeRequest>;
  readonly request_put?: ValueOf<typeof PutRequest>;
  readonly request_delete_range?: ValueOf<typeof DeleteRangeRequest>;
  readonly request_txn?: TxnRequest;
}

export interface TxnRequest {
  readonly compare: readonly ValueOf<typeof Compare>[];
  readonly success: readonly RequestOp[];
  readonly failure: readonly RequestOp[];
}

export const RequestOp: Message<RequestOp> = message('RequestOp', {
  request_range: [1, RangeRequest],
  request_put: [2, PutRequest],
  request_delete_range: [3, DeleteRangeRequest],
  request_txn: [4, (): Message<TxnRequest> => TxnRequest],
});

export const TxnRequest: Message<TxnRequest> = message('TxnRequest', {
  compare: [1, Compare, 'repeated'],
  success: [2, RequestOp, 'repeated'],
  failure: [3, RequestOp, 'repeated'],
});

/** Exactly one of the fields is set. */
export interface ResponseOp {
  readonly response_range?: ValueOf<typeof RangeResponse>;
  readonly response_put?: ValueOf<typeof PutResponse>;
  readonly response_delete_range?: ValueOf<typeof DeleteRangeResponse>;
  readonly response_txn?: TxnResponse;
}

export interface TxnResponse {
  readonly header?: ValueOf<typeof ResponseHeader>;
  readonly succeeded: boolean;
  readonly responses: readonly ResponseOp[];
}

export const ResponseOp: Message<ResponseOp> = message('ResponseOp', {
  response_range: [1, RangeResponse],
  response_put: [2, PutResponse],
  response_delete_range: [3, DeleteRangeResponse],
  response_txn: [4, (): Message<TxnResponse> => TxnResponse],
});

export const TxnResponse: Message<TxnResponse> = message('TxnResponse', {
  header: [1, ResponseHeader],
  succeeded: [2, 'bool'],
  responses: [3, ResponseOp, 'repeated'],
});

export const CompactionRequest = message('CompactionRequest', {
  revision: [1, 'int64'],
  physical: [2, 'bool'],
});

export const CompactionResponse = message('CompactionResponse', { header: [1, ResponseHeader] });
