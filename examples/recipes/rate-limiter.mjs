// Allows 100 requests per minute from each client address, across all web servers.
import { createServer } from 'node:http';
import { connect } from 'kvraft/client';

const db = await connect({ servers: 'localhost:8000' });

const server = createServer(async (request, response) => {
  try {
    const key = `requests/${request.socket.remoteAddress}`;
    const { value } = await db.increment(key, 1, { ttl: 60_000, timeout: 2_000 });
    if (value > 100n) {
      response.writeHead(429).end('too many requests\n');
      return;
    }
  } catch (error) {
    console.error(error); // Fail open: allow the request.
  }
  response.end('hello\n');
});
server.listen(3000);
