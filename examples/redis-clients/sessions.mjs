// Stores web sessions through the Redis port. See docs/redis.md#sessions.
// npm install express express-session connect-redis@9 redis@6
import { RedisStore } from 'connect-redis';
import express from 'express';
import session from 'express-session';
import { createSentinel } from 'redis';
import { ca, password, sentinels, username } from './cluster.mjs';

const options = { username, password, socket: { tls: true, ca } };
const client = createSentinel({
  name: 'kvraft',
  sentinelRootNodes: sentinels,
  nodeClientOptions: options,
  sentinelClientOptions: options,
  scanInterval: 10_000, // leaves a server that has stopped responding
});
client.on('error', console.error);
await client.connect();

const app = express();
app.use(
  session({
    store: new RedisStore({ client }),
    secret: process.env.SESSION_SECRET,
    resave: false,
    saveUninitialized: false,
    cookie: { maxAge: 3_600_000 },
  }),
);
app.post('/cart/:item', (request, response, next) => {
  const cart = (request.session.cart ??= []);
  cart.push(request.params.item);
  request.session.save((error) => (error ? next(error) : response.json(cart)));
});
app.listen(3000, '127.0.0.1');
