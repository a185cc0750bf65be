import type { LeaderView } from '#dist/server/service/kv-service.js';
import { HttpHosts } from '#dist/server/protocols/http/http-hosts.js';
import { Gateway, type GatewayOptions } from '#dist/server/protocols/etcd/gateway/gateway.js';

/** The view of a server that never loses its leader. */
export const steadyLeader: LeaderView = {
  electionTimeoutMs: 500,
  allowanceMs: 0,
  silentMs: 0,
  isKnown: true,
  isLost: false,
  onLeaderless: () => undefined,
  onLost: () => () => undefined,
};

/** A gateway without pages. */
export const gatewayTo = (options: Pick<GatewayOptions, 'methods' | 'clock' | 'settings'>): Gateway =>
  new Gateway({ leader: steadyLeader, ...options, pages: new Map(), hosts: new HttpHosts(() => []) });
