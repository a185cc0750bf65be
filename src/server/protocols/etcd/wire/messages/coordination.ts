/** The messages of the lock and election services, which have their own protobuf packages. */
import { message } from '../message.ts';
import { KeyValue, ResponseHeader } from './header.ts';

export const LockRequest = message('LockRequest', { name: [1, 'bytes'], lease: [2, 'id'] });
export const LockResponse = message('LockResponse', { header: [1, ResponseHeader], key: [2, 'bytes'] });
export const UnlockRequest = message('UnlockRequest', { key: [1, 'bytes'] });
export const UnlockResponse = message('UnlockResponse', { header: [1, ResponseHeader] });

export const LeaderKey = message('LeaderKey', {
  name: [1, 'bytes'],
  key: [2, 'bytes'],
  rev: [3, 'int64'],
  lease: [4, 'id'],
});

export const CampaignRequest = message('CampaignRequest', {
  name: [1, 'bytes'],
  lease: [2, 'id'],
  value: [3, 'bytes'],
});

export const CampaignResponse = message('CampaignResponse', {
  header: [1, ResponseHeader],
  leader: [2, LeaderKey],
});

export const LeaderRequest = message('LeaderRequest', { name: [1, 'bytes'] });
export const LeaderResponse = message('LeaderResponse', { header: [1, ResponseHeader], kv: [2, KeyValue] });
export const ProclaimRequest = message('ProclaimRequest', { leader: [1, LeaderKey], value: [2, 'bytes'] });
export const ProclaimResponse = message('ProclaimResponse', { header: [1, ResponseHeader] });
export const ResignRequest = message('ResignRequest', { leader: [1, LeaderKey] });
export const ResignResponse = message('ResignResponse', { header: [1, ResponseHeader] });
