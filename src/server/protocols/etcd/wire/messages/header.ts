import { message } from '../message.ts';

/** The header of every response. */
export const ResponseHeader = message('ResponseHeader', {
  cluster_id: [1, 'uint64'],
  member_id: [2, 'uint64'],
  revision: [3, 'int64'],
  raft_term: [4, 'uint64'],
});

export const KeyValue = message('KeyValue', {
  key: [1, 'bytes'],
  create_revision: [2, 'int64'],
  mod_revision: [3, 'int64'],
  version: [4, 'int64'],
  value: [5, 'bytes'],
  lease: [6, 'id'],
});
