/** The messages of gRPC's standard health service. */
import { choice, message } from '../message.ts';

export const HealthCheckRequest = message('HealthCheckRequest', { service: [1, 'string'] });

export const HealthCheckResponse = message('HealthCheckResponse', {
  status: [1, choice('UNKNOWN', 'SERVING', 'NOT_SERVING', 'SERVICE_UNKNOWN')],
});
