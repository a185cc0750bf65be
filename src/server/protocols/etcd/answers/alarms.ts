/** Lists and changes alarms. The state machine enforces them (`state/cluster/alarms.ts`). */
import { capacityError, type Alarm } from '../../../../api/access-change.ts';
import type { WriteResult } from '../../../service/kv-service.ts';
import { memberIdOf, type EtcdBackend, type EtcdStatus } from '../etcd-backend.ts';
import { EtcdError, refusal } from '../etcd-error.ts';
import type { ValueOf } from '../wire/message.ts';
import type { AlarmRequest } from '../wire/messages/maintenance.ts';
import { read, write, type Asked } from './calling.ts';

type Request = ValueOf<typeof AlarmRequest>;

/** The activated alarms, and an automatic `NOSPACE` for as long as the server or the cluster lacks disk space. */
export function alarmsOf(
  status: Pick<EtcdStatus, 'id' | 'refusal' | 'refusesNewData' | 'alarms'>,
): readonly Alarm[] {
  const { id, refusesNewData, alarms } = status;
  if (status.refusal === '' && !refusesNewData) return alarms;
  const own: Alarm = { type: 'NOSPACE', member: memberIdOf(id) };
  return [own, ...alarms.filter(({ type, member }) => type !== own.type || member !== own.member)];
}

/** The text of an alarm among the errors of a status, which in etcd ends with a space. */
export const describeAlarm = ({ type, member }: Alarm): string =>
  `${member === 0 ? '' : `memberID:${member} `}alarm:${type} `;

/** The list is linearizable, unless this server has no leader or a full disk: operators need an answer then too. */
export async function listAlarms(backend: EtcdBackend, { alarm }: Request, call: Asked): Promise<Alarm[]> {
  const { principal, deadlineMs } = call;
  let status = await backend.cluster.status(call);
  if (status.leaderId !== null && status.refusal === '') {
    await new Promise((resolve, fail) => read(backend, { principal, deadlineMs, fail }, resolve));
    status = await backend.cluster.status(call);
  }
  return alarmsOf(status).filter(({ type }) => alarm === 'NONE' || type === alarm);
}

/** Returns the alarm if it is now active, or if this call has disarmed it. */
export async function changeAlarm(backend: EtcdBackend, request: Request, call: Asked): Promise<Alarm[]> {
  const { alarm: type, memberID: member } = request;
  const { principal, deadlineMs } = call;
  const on = request.action === 'ACTIVATE';
  await backend.cluster.authorize('alarm', call);
  const isExact = member < Number.MAX_SAFE_INTEGER;
  if (type === 'NONE' || (!on && !isExact)) return [];
  if (!isExact) throw refusal('memberNotFound');
  const change = { action: 'set-alarm', type, member, on } as const;
  const { status } = await new Promise<WriteResult>((resolve, fail) =>
    write(backend, { op: 'access', change }, { principal, deadlineMs, fail }, resolve),
  );
  if (status === 'too-large')
    throw new EtcdError('resourceExhausted', `kvraft: ${capacityError(change).message}`);
  return status === 'ok' ? [{ type, member }] : [];
}

/** Fails a write that has exceeded a quota. With `etcdQuotaAlarm`, the quota on all keys first activates `NOSPACE`. */
export function failOverQuota(backend: EtcdBackend, result: WriteResult, call: Asked): void {
  const { principal, deadlineMs } = call;
  const fail = (): void => call.fail(refusal('noSpace'));
  if (result.exceedsSpaceQuota !== true) return fail();
  const change = {
    action: 'set-alarm',
    type: 'NOSPACE',
    member: backend.header().member_id,
    on: true,
  } as const;
  write(backend, { op: 'access', change }, { principal, deadlineMs, fail }, fail, { isGranted: true });
}
