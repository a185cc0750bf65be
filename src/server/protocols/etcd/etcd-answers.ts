import { authAnswers } from './answers/auth-answers.ts';
import { Candidacy } from './answers/candidacy.ts';
import { clusterAnswers } from './answers/cluster-answers.ts';
import { electionAnswers } from './answers/election-answers.ts';
import { healthAnswers } from './answers/health-answers.ts';
import { kvAnswers } from './answers/kv-answers.ts';
import { leaseAnswers } from './answers/lease-answers.ts';
import { lockAnswers } from './answers/lock-answers.ts';
import { maintenanceAnswers } from './answers/maintenance-answers.ts';
import type { AllAnswers } from './calls.ts';
import type { EtcdBackend } from './etcd-backend.ts';
import { WatchStream } from './watch/watch-stream.ts';

/** The handlers of all services. Methods without one fail with UNIMPLEMENTED. */
export function etcdAnswers(backend: EtcdBackend): AllAnswers {
  const kv = kvAnswers(backend);
  const candidacy = new Candidacy(kv, backend);
  return {
    'etcdserverpb.KV': kv,
    'etcdserverpb.Watch': { Watch: (stream) => new WatchStream(backend, stream) },
    'etcdserverpb.Lease': leaseAnswers(backend),
    'etcdserverpb.Cluster': clusterAnswers(backend),
    'etcdserverpb.Maintenance': maintenanceAnswers(backend),
    'etcdserverpb.Auth': authAnswers(backend),
    'v3lockpb.Lock': lockAnswers(backend, kv, candidacy),
    'v3electionpb.Election': electionAnswers(backend, candidacy),
    'grpc.health.v1.Health': healthAnswers,
  };
}
