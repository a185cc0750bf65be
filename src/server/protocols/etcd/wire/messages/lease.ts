import { message } from '../message.ts';
import { ResponseHeader } from './header.ts';

export const LeaseGrantRequest = message('LeaseGrantRequest', {
  TTL: [1, 'int64'],
  ID: [2, 'id'],
  /** Not in etcd, which ignores it. With `ID`, the lease gets `SHARED_OWNER` instead of the caller. */
  kvraft_shared: [1000, 'bool'],
});

export const LeaseGrantResponse = message('LeaseGrantResponse', {
  header: [1, ResponseHeader],
  ID: [2, 'id'],
  TTL: [3, 'int64'],
  error: [4, 'string'],
});

export const LeaseRevokeRequest = message('LeaseRevokeRequest', { ID: [1, 'id'] });

export const LeaseRevokeResponse = message('LeaseRevokeResponse', { header: [1, ResponseHeader] });

export const LeaseKeepAliveRequest = message('LeaseKeepAliveRequest', { ID: [1, 'id'] });

export const LeaseKeepAliveResponse = message('LeaseKeepAliveResponse', {
  header: [1, ResponseHeader],
  ID: [2, 'id'],
  TTL: [3, 'int64'],
});

export const LeaseTimeToLiveRequest = message('LeaseTimeToLiveRequest', {
  ID: [1, 'id'],
  keys: [2, 'bool'],
});

export const LeaseTimeToLiveResponse = message('LeaseTimeToLiveResponse', {
  header: [1, ResponseHeader],
  ID: [2, 'id'],
  TTL: [3, 'int64'],
  grantedTTL: [4, 'int64'],
  keys: [5, 'bytes', 'repeated'],
});

export const LeaseLeasesRequest = message('LeaseLeasesRequest', {});

const LeaseStatus = message('LeaseStatus', { ID: [1, 'id'] });

export const LeaseLeasesResponse = message('LeaseLeasesResponse', {
  header: [1, ResponseHeader],
  leases: [2, LeaseStatus, 'repeated'],
});
