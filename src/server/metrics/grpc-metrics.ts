import type { GrpcCounts, MethodCounts } from '../protocols/etcd/grpc/grpc-counts.ts';
import { PrometheusText } from './prometheus-text.ts';

/** The names of the gRPC status codes in metric labels, indexed by code. */
const codes = [
  ...['OK', 'Canceled', 'Unknown', 'InvalidArgument', 'DeadlineExceeded', 'NotFound', 'AlreadyExists'],
  ...['PermissionDenied', 'ResourceExhausted', 'FailedPrecondition', 'Aborted', 'OutOfRange'],
  ...['Unimplemented', 'Internal', 'Unavailable', 'DataLoss', 'Unauthenticated'],
];

/**
 * gRPC metrics under the names that Go servers use. Dashboards for etcd derive request rates, errors and open
 * watches from them.
 */
export function grpcMetricsOf({ methods, versions, receivedBytes, sentBytes }: GrpcCounts): string {
  const to = new PrometheusText();
  to.counters(
    'grpc_server_started_total',
    'Number of gRPC requests started.',
    methods.map((counts) => [labelsOf(counts), counts.started]),
  );
  to.counters(
    'grpc_server_handled_total',
    'Number of gRPC requests completed, by status code.',
    methods.flatMap((counts) =>
      [...counts.ended.entries()]
        // Always export the OK count, because an error ratio cannot be computed without it.
        .filter(([code, count]) => count > 0 || code === 0)
        .map(([code, count]) => [{ ...labelsOf(counts), grpc_code: codes[code] ?? '' }, count] as const),
    ),
  );
  to.counters(
    'etcd_server_client_requests_total',
    'Number of gRPC requests, by the API version of the client.',
    [...versions].flatMap(([version, counts]) =>
      Object.entries(counts).map(([type, count]) => [{ client_api_version: version, type }, count] as const),
    ),
  );
  const received = 'Bytes received from gRPC clients.';
  to.counter('etcd_network_client_grpc_received_bytes_total', received, receivedBytes);
  const sent = 'Bytes sent to gRPC clients.';
  to.counter('etcd_network_client_grpc_sent_bytes_total', sent, sentBytes);
  return to.text;
}

const labelsOf = ({ type, service, method }: MethodCounts): Readonly<Record<string, string>> => ({
  ...{ grpc_type: type, grpc_service: service, grpc_method: method },
});
