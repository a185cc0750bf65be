import { authAnswers } from './answers/auth-answers.ts';
import { Candidacy } from './answers/candidacy.ts';
import { clusterAnswers } from './answers/cluster-answers.ts';
import { electionAnswers } from './answers/election-answers.ts';
import { KeyChanges } from './answers/key-changes.ts';
import { kvAnswers } from './answers/kv-answers.ts';
import { leaseAnswers } from './answers/lease-answers.ts';
import { lockAnswers } from './answers/lock-answers.ts';
import { maintenanceAnswers } from './answers/maintenance-answers.ts';
import { watchAnswers } from './answers/watch-answers.ts';
import type { AllAnswers } from './calls.ts';
import type { EtcdBackend } from './etcd-backend.ts';

/** What answers each service; methods that are left out are answered with UNIMPLEMENTED. */
export function etcdAnswers(backend: EtcdBackend): AllAnswers {
  const kv = kvAnswers(backend);
  const candidacy = new Candidacy(kv, backend, new KeyChanges(backend.service.reads));
  return {
    'etcdserverpb.KV': kv,
    'etcdserverpb.Watch': watchAnswers(backend),
    'etcdserverpb.Lease': leaseAnswers(backend),
    'etcdserverpb.Cluster': clusterAnswers(backend),
    'etcdserverpb.Maintenance': maintenanceAnswers(backend),
    'etcdserverpb.Auth': authAnswers(backend),
    'v3lockpb.Lock': lockAnswers(backend, kv, candidacy),
    'v3electionpb.Election': electionAnswers(backend, candidacy),
  };
}
