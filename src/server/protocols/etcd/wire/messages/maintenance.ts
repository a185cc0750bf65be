import { choice, message } from '../message.ts';
import { ResponseHeader } from './header.ts';

const AlarmType = choice('NONE', 'NOSPACE', 'CORRUPT');

export const AlarmRequest = message('AlarmRequest', {
  action: [1, choice('GET', 'ACTIVATE', 'DEACTIVATE')],
  memberID: [2, 'uint64'],
  alarm: [3, AlarmType],
});

const AlarmMember = message('AlarmMember', { memberID: [1, 'uint64'], alarm: [2, AlarmType] });

export const AlarmResponse = message('AlarmResponse', {
  header: [1, ResponseHeader],
  alarms: [2, AlarmMember, 'repeated'],
});

export const StatusRequest = message('StatusRequest', {});

const DowngradeInfo = message('DowngradeInfo', { enabled: [1, 'bool'], targetVersion: [2, 'string'] });

export const StatusResponse = message('StatusResponse', {
  header: [1, ResponseHeader],
  version: [2, 'string'],
  dbSize: [3, 'int64'],
  leader: [4, 'uint64'],
  raftIndex: [5, 'uint64'],
  raftTerm: [6, 'uint64'],
  raftAppliedIndex: [7, 'uint64'],
  errors: [8, 'string', 'repeated'],
  dbSizeInUse: [9, 'int64'],
  isLearner: [10, 'bool'],
  storageVersion: [11, 'string'],
  dbSizeQuota: [12, 'int64'],
  downgradeInfo: [13, DowngradeInfo],
  /** An extension for `kvraft import etcd`: the setting `etcdRequestBytesMax`, unless it has its default. */
  kvraft_request_bytes_max: [1_000, 'int64'],
});

export const DefragmentRequest = message('DefragmentRequest', {});
export const DefragmentResponse = message('DefragmentResponse', { header: [1, ResponseHeader] });

export const HashRequest = message('HashRequest', {});

export const HashResponse = message('HashResponse', { header: [1, ResponseHeader], hash: [2, 'uint32'] });

export const HashKVRequest = message('HashKVRequest', { revision: [1, 'int64'] });

export const HashKVResponse = message('HashKVResponse', {
  header: [1, ResponseHeader],
  hash: [2, 'uint32'],
  compact_revision: [3, 'int64'],
  hash_revision: [4, 'int64'],
});

export const SnapshotRequest = message('SnapshotRequest', {});

export const SnapshotResponse = message('SnapshotResponse', {
  header: [1, ResponseHeader],
  remaining_bytes: [2, 'uint64'],
  blob: [3, 'bytes'],
  version: [4, 'string'],
});

export const MoveLeaderRequest = message('MoveLeaderRequest', { targetID: [1, 'uint64'] });
export const MoveLeaderResponse = message('MoveLeaderResponse', { header: [1, ResponseHeader] });

export const DowngradeRequest = message('DowngradeRequest', {
  action: [1, choice('VALIDATE', 'ENABLE', 'CANCEL')],
  version: [2, 'string'],
});

export const DowngradeResponse = message('DowngradeResponse', {
  header: [1, ResponseHeader],
  version: [2, 'string'],
});
