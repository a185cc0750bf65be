/** The types that a protocol needs to send an administrative request. `server/admin/requests.ts` lists the requests. */
import type { Principal } from './access/principal.ts';

export type { ServerEntry } from '../../replication/replica/log/envelope.ts';
export type { MemberChange } from '../../replication/replica/members/changes.ts';

export interface AdminCaller {
  readonly principal: Principal;
  /** On the monotonic clock. */
  readonly deadlineMs: number;
  /** Aborts when the caller leaves or the server stops. Only long requests need it. */
  readonly signal?: AbortSignal;
}
