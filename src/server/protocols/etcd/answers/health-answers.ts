import type { Answers } from '../calls.ts';
import { EtcdError } from '../etcd-error.ts';

const nothing = (): void => undefined;

/**
 * gRPC's standard health service. As in etcd, it knows only the empty service name, which stands for the whole
 * server, and reports it as serving whether or not there is a leader.
 */
export const healthAnswers: Answers<'grpc.health.v1.Health'> = {
  Check({ service }, call) {
    if (service === '') call.answer({ status: 'SERVING' });
    else call.fail(new EtcdError('notFound', 'unknown service'));
  },

  /** The status never changes, so the stream stays silent after its first response. */
  Watch: (stream) => ({
    received: ({ service }) => stream.send({ status: service === '' ? 'SERVING' : 'SERVICE_UNKNOWN' }),
    ended: nothing,
    abandoned: nothing,
    onCapacity: nothing,
  }),
};
