import type { AccessChange } from '../../../api/access-change.ts';
import { accessFailure } from '../../../api/wire/access-changes.ts';
import type { Service } from '../service.ts';
import type { WriteOutcome } from '../requests.ts';

/** Changes users, quotas or settings as the server itself. Rejects with a `KvraftError` unless the change is applied. */
export async function changeAccess(
  service: Service,
  change: AccessChange,
  deadlineMs: number,
): Promise<void> {
  const outcome = await new Promise<WriteOutcome>((resolve) =>
    service.write([{ op: 'access', change }], deadlineMs, resolve, service.self, {}),
  );
  const failure = outcome.ok
    ? accessFailure(change, outcome.results[0]?.status ?? 'not-applied')
    : outcome.error;
  if (failure !== null) throw failure;
}
