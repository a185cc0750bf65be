import { createServer } from 'node:net';

/*
 * A short-lived helper process (see port-copies.ts). It inherits listening sockets and sends back the one
 * with the requested descriptor. It closes each socket before its event loop could accept a client.
 */
process.on('message', (fd) => {
  const server = createServer().listen({ fd }, () => process.send?.('copy', server, () => server.close()));
});
