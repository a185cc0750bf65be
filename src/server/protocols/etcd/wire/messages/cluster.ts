import { message } from '../message.ts';
import { ResponseHeader } from './header.ts';

export const Member = message('Member', {
  ID: [1, 'uint64'],
  name: [2, 'string'],
  peerURLs: [3, 'string', 'repeated'],
  clientURLs: [4, 'string', 'repeated'],
  isLearner: [5, 'bool'],
});

export const MemberAddRequest = message('MemberAddRequest', {
  peerURLs: [1, 'string', 'repeated'],
  isLearner: [2, 'bool'],
});

export const MemberAddResponse = message('MemberAddResponse', {
  header: [1, ResponseHeader],
  member: [2, Member],
  members: [3, Member, 'repeated'],
});

export const MemberRemoveRequest = message('MemberRemoveRequest', { ID: [1, 'uint64'] });

export const MemberUpdateRequest = message('MemberUpdateRequest', {
  ID: [1, 'uint64'],
  peerURLs: [2, 'string', 'repeated'],
});

export const MemberListRequest = message('MemberListRequest', { linearizable: [1, 'bool'] });

export const MemberPromoteRequest = message('MemberPromoteRequest', { ID: [1, 'uint64'] });

const members = { header: [1, ResponseHeader], members: [2, Member, 'repeated'] } as const;

export const MemberRemoveResponse = message('MemberRemoveResponse', members);
export const MemberUpdateResponse = message('MemberUpdateResponse', members);
export const MemberListResponse = message('MemberListResponse', members);
export const MemberPromoteResponse = message('MemberPromoteResponse', members);
