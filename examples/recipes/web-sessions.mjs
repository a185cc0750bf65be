// Web sessions that any number of web servers share, and that expire 30 minutes after their last request.
// With HTTPS, add `; Secure` to the cookie. With Express, use `kvraft/express-session` instead.
import { randomUUID } from 'node:crypto';
import { createServer } from 'node:http';
import { connect } from 'kvraft/client';

const db = await connect({ servers: 'localhost:8000' });
const ttl = 30 * 60_000;

const server = createServer(async (request, response) => {
  const id = /\bsession=([\w-]{36})/.exec(request.headers.cookie ?? '')?.[1] ?? 'none';
  try {
    if (request.url === '/login') {
      // Check the password here.
      const newId = randomUUID();
      await db.put(`sessions/${newId}`, 'Ada', { ttl });
      response.setHeader('set-cookie', `session=${newId}; HttpOnly; SameSite=Lax`).end('welcome\n');
    } else if (request.url === '/logout') {
      await db.delete(`sessions/${id}`);
      response.end('goodbye\n');
    } else {
      const session = await db.touch(`sessions/${id}`, ttl);
      if (session === null) response.writeHead(401).end('log in first\n');
      else response.end(`hello ${session.string()}\n`);
    }
  } catch (error) {
    console.error(error);
    response.writeHead(503).end('try again\n');
  }
});
server.listen(3000);
