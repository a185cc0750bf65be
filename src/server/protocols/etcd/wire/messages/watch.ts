import { choice, message } from '../message.ts';
import { KeyValue, ResponseHeader } from './header.ts';

const Event = message('Event', {
  type: [1, choice('PUT', 'DELETE')],
  kv: [2, KeyValue],
  prev_kv: [3, KeyValue],
});

export const WatchCreateRequest = message('WatchCreateRequest', {
  key: [1, 'bytes'],
  range_end: [2, 'bytes'],
  start_revision: [3, 'int64'],
  progress_notify: [4, 'bool'],
  filters: [5, choice('NOPUT', 'NODELETE'), 'repeated'],
  prev_kv: [6, 'bool'],
  watch_id: [7, 'id'],
  fragment: [8, 'bool'],
});

const WatchCancelRequest = message('WatchCancelRequest', { watch_id: [1, 'id'] });

const WatchProgressRequest = message('WatchProgressRequest', {});

/** Exactly one of the fields is set. */
export const WatchRequest = message('WatchRequest', {
  create_request: [1, WatchCreateRequest],
  cancel_request: [2, WatchCancelRequest],
  progress_request: [3, WatchProgressRequest],
});

export const WatchResponse = message('WatchResponse', {
  header: [1, ResponseHeader],
  watch_id: [2, 'id'],
  created: [3, 'bool'],
  canceled: [4, 'bool'],
  compact_revision: [5, 'int64'],
  cancel_reason: [6, 'string'],
  fragment: [7, 'bool'],
  events: [11, Event, 'repeated'],
});
