import { CrashRecord } from '../../common/crash-record.ts';
import type { Identity } from '../../replication/replica/members/identity.ts';

/** A server and a recovery of its data share one record. */
export const openCrashRecord = (dataDirectory: string, { clusterId }: Identity): CrashRecord =>
  new CrashRecord(`${dataDirectory}/crashes`, clusterId);
