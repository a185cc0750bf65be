/** The routes for users, roles, tokens and quotas. A change is the same operation that the typed client sends. */
import { KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import { makeToken } from '../../../common/token.ts';
import type { AccessChange, RoleChange } from '../../../api/access-change.ts';
import { EVICTION_POLICIES } from '../../../api/eviction-policies.ts';
import { defined } from '../../../base/defined.ts';
import { encodeUtf8 } from '../../../base/byte-strings.ts';
import { escapeBytes, unescapeBytes } from '../../listeners/escaped-bytes.ts';
import { tokenOf } from '../../service/access/login.ts';
import type { Principal } from '../../service/access/principal.ts';
import { liftedBy, type WriteOutcome } from '../../service/kv-service.ts';
import {
  accessFailure,
  checkedCommand,
  checkedLabel,
  checkedName,
  checkedPassword,
  checkedRole,
  checkedRule,
  checkedTokenId,
  checkedQuota,
} from '../../../api/wire/access-changes.ts';
import { evictionOf, tokenDetails, type AccessPage } from '../../../api/wire/access-page.ts';
import { presentedBy } from './http-credentials.ts';
import type { HttpExchange } from './http-exchange.ts';
import { consistency } from './http-fields.ts';
import { duration, prefixBytes } from './http-json-fields.ts';
import type { LoginCookie } from './http-login-cookie.ts';
import { route, type HttpRoute, type QueryField } from './http-route.ts';
import {
  flag,
  list,
  made,
  oneOf,
  operation,
  optional,
  orNull,
  record,
  text,
  whole,
  type Shape,
  type ShapeOf,
} from './http-shapes.ts';
import { deadlineOf, errorOf, read, type HttpStore } from './http-store.ts';
import type { Access } from '../../../api/http/access.ts';
import { withPattern } from '../../../api/http/rules.ts';

interface AccessRoutesOptions extends HttpStore {
  readonly cookie: LoginCookie;
}

const user = made(text, (name) => checkedName(name, 'user'));
const role = made(text, checkedRole);
const roleNames = list(
  made(text, (name) => checkedName(name, 'role')),
  limits.userRolesMax,
);
const prefixes = list(prefixBytes, limits.rolePrefixesMax);
const ranges = list(
  record({ right: oneOf('read', 'write', 'both'), start: prefixBytes, end: orNull(prefixBytes) }),
  limits.roleRangesMax,
);
const commands = optional(list(made(text, checkedCommand), limits.roleCommandsMax));
const rule = made(text, (written) =>
  checkedRule(withPattern(written, (pattern) => unescapeBytes(encodeUtf8(pattern)))),
);
const rules = optional(list(rule, limits.roleRulesMax));
const ifVersion = optional(whole(0));
const consent = { liftRestrictions: optional(flag), dryRun: optional(flag) };
const limit = optional(whole(0, Number.MAX_SAFE_INTEGER - 1));
const quotaLimits = {
  keys: limit,
  bytes: limit,
  requests: limit,
  evict: optional(oneOf(...EVICTION_POLICIES)),
  history: optional(flag),
};
const ifLimits = optional(orNull(record(quotaLimits)));

/** Names are in the body, because browsers and proxies would change one such as `..` in a path. */
const changeShape = operation({
  'set-user': record({
    op: oneOf('set-user'),
    user,
    when: optional(oneOf('absent', 'present')),
    roles: optional(roleNames),
    password: optional(orNull(made(text, checkedPassword))),
    ifVersion,
    ...consent,
  }),
  'remove-user': record({ op: oneOf('remove-user'), user }),
  'set-role': record({
    op: oneOf('set-role'),
    role,
    read: optional(prefixes),
    write: optional(prefixes),
    manage: optional(prefixes),
    ranges: optional(ranges),
    backup: optional(flag),
    deny: commands,
    allow: commands,
    rules,
    ifVersion,
    ...consent,
  }),
  'remove-role': record({ op: oneOf('remove-role'), role, ifVersion, ...consent }),
  'create-token': record({
    op: oneOf('create-token'),
    user,
    ttl: optional(duration),
    label: optional(made(text, checkedLabel)),
  }),
  'remove-token': record({ op: oneOf('remove-token'), id: made(text, checkedTokenId) }),
  'set-quota': record({ op: oneOf('set-quota'), prefix: prefixBytes, ...quotaLimits, ifLimits }),
  'remove-quota': record({ op: oneOf('remove-quota'), prefix: prefixBytes, ifLimits }),
  enable: record({ op: oneOf('enable') }),
  disable: record({ op: oneOf('disable') }),
});

const seconds: Shape<number> = {
  ...whole(0),
  schema: { type: 'number', description: 'seconds until expiry' },
};
const unixMs: Shape<number> = {
  ...whole(0),
  schema: { type: 'integer', description: 'Unix time in milliseconds' },
};
const use = record({ used: whole(0), max: orNull(whole(0)) });

const pageShape = record({
  isOn: flag,
  user: orNull(text),
  token: orNull(text),
  version: optional(whole(0)),
  users: list(
    record({
      name: text,
      roles: roleNames,
      hasPassword: flag,
      acceptsAnyPassword: optional(flag),
      isOff: optional(flag),
      tokens: list(
        record({
          id: text,
          ttl: orNull(seconds),
          isLogin: flag,
          label: orNull(text),
          createdAt: orNull(unixMs),
          lastUsedAt: orNull(unixMs),
        }),
        Infinity,
      ),
    }),
    Infinity,
  ),
  roles: list(
    record({
      name: text,
      read: prefixes,
      write: prefixes,
      manage: prefixes,
      ranges,
      backup: optional(flag),
      deny: commands,
      allow: commands,
      rules,
      renamed: commands,
    }),
    Infinity,
  ),
  quotas: list(
    record({
      prefix: text,
      keys: use,
      bytes: use,
      requests: orNull(whole(0)),
      isCounted: flag,
      eviction: optional(
        record({
          policy: oneOf(...EVICTION_POLICIES),
          evictable: record({ keys: whole(0), bytes: whole(0) }),
          evicted: whole(0),
        }),
      ),
      history: optional(flag),
    }),
    Infinity,
  ),
  unnamed: list(record({ address: text, connections: whole(1) }), Infinity),
  next: orNull(text),
});

const after: QueryField<string> = {
  about: 'the cursor from `next` in the previous page',
  schema: { type: 'string' },
  read: (cursor = '') => Buffer.from(cursor, 'base64url').toString('utf8'),
};

export function accessRoutes(options: AccessRoutesOptions): readonly HttpRoute[] {
  const common = { path: '/v1/access', needs: 'name', needsCapacity: true } as const;
  return [
    route({
      ...common,
      name: 'readAccess',
      method: 'GET',
      about:
        'Lists users with their tokens, roles, and quotas with their usage. Users other than administrators see only those that apply to them',
      query: { after, consistency },
      answers: {
        200: {
          about:
            'a page; isOn is true if authentication is enabled, user and token identify the caller, version is for the ifVersion of a change, and unnamed lists the anonymous clients of this server',
          json: pageShape.schema,
        },
      },
      answer: (exchange, { query }) =>
        read(options, exchange, query.consistency, (view) =>
          exchange.answerJson(jsonOf(view.accessPage(query.after), exchange.principal)),
        ),
    }),
    route({
      ...common,
      name: 'changeAccess',
      method: 'POST',
      about:
        'Changes a user, role, token or quota, or enables or disables authentication. Requires an administrator, except that users can set their own password',
      body: {
        shape: changeShape,
        example: { op: 'set-role', role: 'shop', read: ['config/'], write: ['sessions/'] },
        bytesMax: () => 2 * limits.accessChangeBytesMax,
      },
      answers: {
        200: {
          about:
            'the change was applied; for create-token, the token, which cannot be retrieved later. With dryRun, nothing was changed, and lifted describes the restrictions that the change would lift',
          json: record({ id: optional(text), token: optional(text), lifted: optional(list(text, Infinity)) })
            .schema,
        },
      },
      answer: (exchange, { body }) => new Changing(options, exchange).begin(body),
    }),
  ];
}

function jsonOf(page: AccessPage, { login }: Principal): ShapeOf<typeof pageShape> & Access {
  return {
    isOn: page.on,
    user: page.user,
    token: tokenOf(login),
    version: page.version,
    users: page.users.map(({ tokens, ...user }) => ({
      ...user,
      acceptsAnyPassword: user.acceptsAnyPassword,
      isOff: user.isOff,
      tokens: tokens.map((token) => {
        const { id, ttlMs, isLogin = false } = token;
        return { id, ttl: ttlMs === 0 ? null : ttlMs / 1_000, isLogin, ...tokenDetails(token) };
      }),
    })),
    roles: page.roles.map(
      ({ name, read, write, manage, ranges = [], backup, deny, allow, rules, renamed }) => ({
        name,
        read: read.map(escapeBytes),
        write: write.map(escapeBytes),
        manage: manage.map(escapeBytes),
        ranges: ranges.map(({ right, start, end }) => {
          return { right, start: escapeBytes(start), end: end === null ? null : escapeBytes(end) };
        }),
        backup,
        deny,
        allow,
        rules: rules?.map((each) => withPattern(each, escapeBytes)),
        renamed,
      }),
    ),
    quotas: page.quotas.map((quota) => ({
      prefix: escapeBytes(quota.prefix),
      keys: { used: quota.used.keys, max: quota.limits.keys ?? null },
      bytes: { used: quota.used.bytes, max: quota.limits.bytes ?? null },
      requests: quota.limits.requests ?? null,
      isCounted: quota.isCounted,
      eviction: evictionOf(quota),
      history: quota.limits.history,
    })),
    unnamed: page.unnamed.map(([address, connections]) => ({ address, connections })),
    next: page.next === null ? null : Buffer.from(page.next).toString('base64url'),
  };
}

/** One request for a change. The service checks the permission and writes the audit record. */
class Changing {
  readonly #options: AccessRoutesOptions;
  readonly #exchange: HttpExchange;

  constructor(options: AccessRoutesOptions, exchange: HttpExchange) {
    this.#options = options;
    this.#exchange = exchange;
  }

  begin(request: ShapeOf<typeof changeShape>): void {
    const lifts = 'liftRestrictions' in request && request.liftRestrictions === true;
    const condition = {
      ...defined({ version: 'ifVersion' in request ? request.ifVersion : undefined }),
      ...(lifts && ({ liftRestrictions: true } as const)),
    };
    const isDryRun = 'dryRun' in request && request.dryRun === true;
    const send = (change: RoleChange): void => (isDryRun ? this.#preview(change) : this.#apply(change));
    switch (request.op) {
      case 'set-user': {
        const { user, when, roles, password } = request;
        const change = {
          action: 'set-user',
          user,
          ...(when && { when }),
          ...(roles && { roles }),
          ...condition,
        } as const;
        if (typeof password === 'string' && !isDryRun) return this.#setPassword(change, password);
        return send(password === null ? { ...change, password } : change);
      }
      case 'remove-user':
        return this.#apply({ action: request.op, user: request.user });
      case 'set-role': {
        const {
          role,
          read = [],
          write = [],
          manage = [],
          ranges = [],
          backup,
          deny = [],
          allow = [],
          rules = [],
        } = request;
        const grants = {
          read,
          write,
          manage,
          ...(ranges.length > 0 && { ranges }),
          ...(backup === true && { backup }),
          ...(deny.length > 0 && { deny: [...new Set(deny)] }),
          ...(allow.length > 0 && { allow: [...new Set(allow)] }),
          ...(rules.length > 0 && { rules }),
        };
        return send({ action: request.op, role, grants, ...condition });
      }
      case 'remove-role':
        return send({ action: request.op, role: request.role, ...condition });
      case 'create-token': {
        const { id, hash, text: token } = makeToken();
        const { user, ttl: ttlMs = 0, label } = request;
        const change = { action: 'add-token', user, token: id, hash, ttlMs } as const;
        return this.#apply(label === undefined ? change : { ...change, label }, { id, token });
      }
      case 'remove-token':
        return this.#apply({ action: request.op, token: request.id });
      case 'set-quota': {
        const { op: action, prefix, ifLimits, ...limits } = request;
        return this.#apply({ action, prefix, ...checkedQuota(limits), ...defined({ ifLimits }) });
      }
      case 'remove-quota':
        return this.#apply({
          action: request.op,
          prefix: request.prefix,
          ...defined({ ifLimits: request.ifLimits }),
        });
      case 'enable':
        return this.#enable();
      case 'disable':
        return this.#apply({ action: 'switch', on: false });
    }
  }

  #preview(change: RoleChange): void {
    const { service } = this.#options;
    const exchange = this.#exchange;
    const ops = [{ op: 'access', change: { ...change, liftRestrictions: true } }] as const;
    read(this.#options, exchange, false, () => {
      const refusal = service.check(exchange.principal, { type: 'write', ops, isStep: true });
      if (refusal === null) exchange.answerJson({ lifted: liftedBy(service.gate.access, change) });
      else this.#answer(change, { ok: false, error: refusal });
    });
  }

  /** Hashing is expensive, so the change is authorized first, and again when it is written. */
  #setPassword(change: Extract<AccessChange, { action: 'set-user' }>, password: string): void {
    const { service } = this.#options;
    const exchange = this.#exchange;
    const request = { type: 'write', ops: [{ op: 'access', change }], isStep: true } as const;
    service.authorize(exchange.principal, request, deadlineOf(this.#options), (refusal) => {
      if (refusal !== null) return this.#answer(change, { ok: false, error: refusal });
      service.gate.hashPassword(exchange.principal, password, (hash) =>
        hash instanceof KvraftError ? exchange.fail(hash) : this.#apply({ ...change, password: hash }),
      );
    });
  }

  /** Only an administrator can enable authentication, but until then the router does not verify credentials. */
  #enable(): void {
    const { service, cookie } = this.#options;
    const exchange = this.#exchange;
    const change = { action: 'switch', on: true } as const;
    const credentials = presentedBy(exchange.headers, cookie)?.credentials ?? null;
    if (credentials === null) return this.#apply(change);
    const principal = service.gate.principal(exchange.principal.peer, 'http');
    service.gate.enter(principal, credentials, deadlineOf(this.#options), (refusal) => {
      if (refusal === null) this.#apply(change, {}, principal);
      else exchange.fail(refusal, refusal.code === 'UNAUTHENTICATED' ? 401 : undefined);
    });
  }

  #apply(change: AccessChange, response: object = {}, principal = this.#exchange.principal): void {
    this.#options.service.write(
      [{ op: 'access', change }],
      deadlineOf(this.#options),
      (outcome) => this.#answer(change, outcome, response),
      principal,
    );
  }

  #answer(change: AccessChange, outcome: WriteOutcome, response: object = {}): void {
    const [result] = outcome.ok ? outcome.results : [];
    const error = errorOf(outcome) ?? (result && accessFailure(change, result.status));
    if (error == null) this.#exchange.answerJson(response);
    else this.#exchange.fail(error);
  }
}
