/** Lets the host reach a port in another network namespace: `node socket-forwarder.js <Unix socket> <address> <port>` */
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';

const [path = '', host = '', port = ''] = process.argv.slice(2);
createServer((client) => pipeline(client, connect(Number(port), host), client, () => undefined)).listen(path);
