import type { Clock } from '../base/clock.ts';
import type { Audit } from '../service/access/audit.ts';
import { isFinishRequest, type FinishResponse } from './finish-upgrade.ts';
import { isLeaderRequest } from './members/at-leader.ts';

/**
 * Has the audit log know what operators change through a LogPort. They ask again and again until something is done or refused: that is
 * written down, once, by the server that they ask.
 */
export function auditOperator(
  audit: Audit,
  clock: Clock,
  { request, answer, from }: { readonly request: unknown; readonly answer: unknown; readonly from: string },
): void {
  const record = (action: string, target: string, allowed: boolean): void =>
    audit.record({ atMs: clock.wallMs(), user: '', from, protocol: 'admin', action, target, allowed });
  if (isFinishRequest(request)) {
    const { leads, waiting } = answer as FinishResponse;
    if (leads && waiting === '') record(request.ask, '', true);
  } else if (isLeaderRequest(request) && request.passedOn !== true) {
    const { state } = answer as { readonly state: string };
    if (!['removed', 'done', 'refused'].includes(state)) return;
    const { kind, server } = request.ask === 'remove' ? { kind: 'remove', ...request } : request.change;
    record(`${kind}-server`, String(server), state !== 'refused');
  }
}
