import { adminRoutes } from '../admin/http-routes.ts';
import type { ClusterConfig } from '../config/config.ts';
import type { Listener } from '../listeners/listener.ts';
import type { RequestListenerOptions } from '../listeners/request-connection.ts';
import type { Directory } from '../peers/directory.ts';
import { HttpHosts } from '../protocols/http/http-hosts.ts';
import { HttpListener } from '../protocols/http/http-listener.ts';
import { LoginCookie } from '../protocols/http/http-login-cookie.ts';
import { httpPages } from './http-pages.ts';
import type { ListenerContext } from './listener-context.ts';
import { consolePage, labPage } from './web-pages.ts';

const namesOf = ({ httpHosts }: ClusterConfig, { servers }: Directory): string[] => [
  ...servers.map(({ hostname }) => hostname),
  ...httpHosts,
];

/** The host names that clients may use for the servers. */
export const httpHostsOf = ({ config, directory }: ListenerContext): HttpHosts =>
  new HttpHosts(() => namesOf(config, directory));

/** Serves the HTTP API, the console, the metrics and the probes. */
export const httpListener = (options: RequestListenerOptions, context: ListenerContext): Listener =>
  new HttpListener({
    ...options,
    isDraining: context.isDraining,
    cookie: new LoginCookie(() => context.replicator.clusterId),
    hosts: httpHostsOf(context),
    routes: [...httpPages(context), ...adminRoutes(context), ...consolePage(), labPage()],
  });
