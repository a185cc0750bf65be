import type { Credentials } from '../../../api/wire/credentials.ts';
import { invalid } from '../../../common/errors.ts';
import type { HttpLogins } from './http-logins.ts';
import { route, type HttpRoute } from './http-route.ts';
import { flag, list, oneOf, optional, orNull, record, text, type ShapeOf } from './http-shapes.ts';

const me = record({
  user: orNull(text),
  asksForUsers: flag,
  isRedis: optional(flag),
  manages: flag,
  rights: list(
    record({
      prefix: optional(text),
      start: optional(text),
      end: optional(orNull(text)),
      right: oneOf('read', 'write', 'manage'),
      isPartial: optional(flag),
    }),
    Infinity,
  ),
}).schema;

const loginBody = record({ user: optional(text), password: optional(text), token: optional(text) });

function credentialsOf({ user, password, token }: ShapeOf<typeof loginBody>): Credentials {
  if (token === undefined && user !== undefined && password !== undefined) return { user, password };
  if (token !== undefined && user === undefined && password === undefined) return { token };
  throw invalid('the body must have either "user" and "password", or "token"');
}

/** The routes for browser logins. */
export function loginRoutes(logins: HttpLogins): readonly HttpRoute[] {
  return [
    route({
      name: 'logIn',
      method: 'POST',
      path: '/v1/login',
      about: 'Exchanges a token, or a user name and password, for a login cookie',
      needs: 'anybody',
      body: {
        shape: loginBody,
        example: { user: 'ada', password: 'secret' },
      },
      answers: {
        200: {
          about: 'the user and their permissions',
          json: me,
          headers: { 'Set-Cookie': 'the login cookie' },
        },
      },
      answer: (exchange, { body }) => logins.login(credentialsOf(body), exchange),
    }),
    route({
      name: 'logOut',
      method: 'POST',
      path: '/v1/logout',
      about: 'Revokes the login cookie',
      needs: 'anybody',
      answers: { 204: { about: 'the login was revoked', headers: { 'Set-Cookie': 'deletes the cookie' } } },
      answer: (exchange) => logins.logout(exchange),
    }),
    route({
      name: 'readMe',
      method: 'GET',
      path: '/v1/me',
      about: 'Returns the current user and their permissions',
      needs: 'anybody',
      answers: {
        200: { about: 'the user and their permissions; user is null for an anonymous caller', json: me },
      },
      answer: (exchange) => logins.describeCaller(exchange),
    }),
  ];
}
