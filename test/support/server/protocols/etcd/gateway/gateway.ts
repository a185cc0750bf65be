import type { LeaderView } from '../../../service/kv-service.ts';
import { HttpHosts } from '../../http/http-hosts.ts';
import { Gateway, type GatewayOptions } from './gateway.ts';

/** The view of a server that never loses its leader. */
export const steadyLeader: LeaderView = { isKnown: true, isLost: false, onLost: () => () => undefined };

/** A gateway without pages. */
export const gatewayTo = (options: Pick<GatewayOptions, 'methods' | 'clock' | 'requestTimeoutMs'>): Gateway =>
  new Gateway({ leader: steadyLeader, ...options, pages: new Map(), hosts: new HttpHosts(() => []) });
