import { HttpHosts } from '../../http/http-hosts.ts';
import { Gateway, type GatewayOptions } from './gateway.ts';

/** A gateway without pages. */
export const gatewayTo = (options: Pick<GatewayOptions, 'methods' | 'clock' | 'requestTimeoutMs'>): Gateway =>
  new Gateway({ ...options, pages: new Map(), hosts: new HttpHosts(() => []) });
