import { createServer } from 'node:net';

/*
 * The program of a process that lives for a moment (port-copies.ts). It has inherited listening sockets, and sends back the one whose
 * descriptor it is told. Each is closed before the event loop could accept a client there.
 */
process.on('message', (fd) => {
  const server = createServer().listen({ fd }, () => process.send?.('copy', server, () => server.close()));
});
