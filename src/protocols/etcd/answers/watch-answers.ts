import { WatchHub } from '../../../service/watch-hub.ts';
import type { Answers } from '../calls.ts';
import type { EtcdBackend } from '../etcd-backend.ts';
import { WatchStream } from '../watch/watch-stream.ts';

export function watchAnswers(backend: EtcdBackend): Required<Answers<'etcdserverpb.Watch'>> {
  const hub = new WatchHub(backend.service.reads, backend.clock, { withPrevious: true });
  return { Watch: (stream) => new WatchStream(backend, hub, stream) };
}
