import { Fields } from '../../common/fields.ts';
import { NO_MEMBER, type MemberId } from '../raft/types.ts';

/** Member ids are stored in four bytes. */
const MEMBER_MAX = 2 ** 32 - 1;

/** Reads and validates the fields of a peer message. */
export class PeerFields extends Fields {
  member(): MemberId {
    const value = this.uint();
    if (value > MEMBER_MAX) this.fail('not a member');
    return value;
  }

  /** Reads a strictly ascending list of member ids. */
  members(): MemberId[] {
    const list = this.list();
    const fields = new PeerFields(list, this.what);
    const members: MemberId[] = [];
    let last = NO_MEMBER;
    for (let i = 0; i < list.length; i++) {
      const member = fields.member();
      if (member <= last) this.fail('the members are not sorted');
      members.push(member);
      last = member;
    }
    return members;
  }
}
