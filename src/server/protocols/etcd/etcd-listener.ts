import type { Listener } from '../../listeners/listener.ts';
import { SocketListener, type ListenerOptions } from '../../listeners/socket-listener.ts';
import type { HttpHosts } from '../http/http-hosts.ts';
import { etcdAnswers } from './etcd-answers.ts';
import type { EtcdBackend } from './etcd-backend.ts';
import { FirstByteConnection } from '../first-byte-connection.ts';
import { PREFACE } from './wire/http2-frames.ts';
import { EtcdPrincipals } from './etcd-principals.ts';
import { Gateway, type GatewayPage } from './gateway/gateway.ts';
import { Http1Connection } from './gateway/http1-connection.ts';
import { GrpcConnection, type GrpcConnectionSetup } from './grpc/grpc-connection.ts';
import type { GrpcCounts } from './grpc/grpc-counts.ts';
import { grpcMethods } from './grpc/grpc-method.ts';

export interface EtcdListenerOptions extends Omit<ListenerOptions, 'clock'> {
  readonly backend: EtcdBackend;
  /** The counters to which this listener adds its calls. */
  readonly counts: GrpcCounts;
  /** The HTTP pages served alongside etcd's API, by path. */
  readonly pages: ReadonlyMap<string, GatewayPage>;
  /** The host names by which web pages can address the server. */
  readonly hosts: HttpHosts;
}

/** The first bytes of the HTTP/2 preface, which differ from every HTTP/1.1 method. */
const HTTP2_BEGINNING = PREFACE.toString('latin1', 0, 3);

/** Only streaming methods accept a WebSocket, and their requests carry no values. */
const WEB_SOCKET_BYTES_MAX = 2.5 * 1024 * 1024;

/** Serves etcd's API on one port: gRPC over HTTP/2, and JSON over any HTTP version or a WebSocket. */
export function etcdListener(options: EtcdListenerOptions): Listener {
  const { backend, counts, admission, pages, hosts } = options;
  const { clock, service, settings } = backend;
  const { gate, leader } = service;
  const methods = grpcMethods(etcdAnswers(backend), counts, () => service.store.settings.etcdRequestBytesMax);
  const gateway = new Gateway({ methods, leader, clock, settings, pages, hosts });
  const setup: GrpcConnectionSetup = {
    methods,
    gateway,
    counts,
    gate,
    leader,
    clock,
    admission,
    settings,
  };
  return new SocketListener({
    ...options,
    clock,
    alpn: ['h2', 'http/1.1', 'http/1.0'],
    http1: { otherPrefix: HTTP2_BEGINNING, webSocketBytesMax: WEB_SOCKET_BYTES_MAX },
    connect: (stream) =>
      new FirstByteConnection(
        stream,
        admission,
        () => new GrpcConnection(setup, stream),
        () => new Http1Connection(setup, stream, new EtcdPrincipals(gate, stream.peer)),
      ),
    // A refused client gets no message, because its protocol is not known yet.
    refusal: new Uint8Array(0),
  });
}
