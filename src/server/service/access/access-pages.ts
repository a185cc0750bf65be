import { ADMIN, ADMIN_GRANTS, type AccessView, type User } from '../../../state/access/access.ts';
import { hashesOf } from '../../../common/password-hash.ts';
import type { QuotaView } from '../../../state/keys/quotas.ts';
import type { ShownQuota } from '../../../api/access-change.ts';
import type { AccessPage, ShownRole, ShownUser } from '../../../api/wire/access-page.ts';
import type { Gate } from './gate.ts';
import type { Principal } from './principal.ts';

/** The approximate size limit of one page. */
const CHARS_MAX = 1024 * 1024;

interface Row {
  /** The cursor at which the page after this row starts. */
  readonly cursor: string;
  readonly quota?: ShownQuota;
  readonly role?: ShownRole;
  readonly user?: ShownUser;
}

/**
 * Returns a page of users, roles and quotas, starting after a cursor. Administrators see all of them, and
 * other users only their own.
 */
export function accessPage(
  { access, quotas, unknown }: Pick<Gate, 'access' | 'quotas' | 'unknown'>,
  principal: Pick<Principal, 'user' | 'enforcedPermissions'>,
  after: string,
  logTimeMs: number,
): Omit<AccessPage, 'settings' | 'settingSources'> {
  const { user, enforcedPermissions: permissions } = principal;
  const seesAll = permissions === null || permissions.mayAll('manage');
  const sees = (prefix: string): boolean => seesAll || permissions.mayReadSome(prefix);
  const rows = seesAll ? allRows(access, logTimeMs) : ownRows(access, user, logTimeMs);
  const shownQuotas: ShownQuota[] = [];
  const roles: ShownRole[] = [];
  const users: ShownUser[] = [];
  let chars = 0;
  let next: string | null = null;
  for (const row of [...quotaRows(quotas, sees), ...rows]) {
    if (row.cursor <= after) continue;
    if (chars >= CHARS_MAX) {
      next = after;
      break;
    }
    after = row.cursor;
    if (row.quota !== undefined) shownQuotas.push(row.quota);
    if (row.role !== undefined) roles.push(row.role);
    if (row.user !== undefined) users.push(row.user);
    chars += JSON.stringify(row).length;
  }
  return {
    on: access.isOn,
    user: user === '' ? null : user,
    ...(seesAll && { version: access.version }),
    roles,
    users,
    quotas: shownQuotas,
    unnamed: seesAll ? [...unknown] : [],
    next,
  };
}

/** Quotas come first, because rows are sorted by cursor. */
function* quotaRows(quotas: QuotaView, sees: (prefix: string) => boolean): Iterable<Row> {
  for (const quota of quotas) if (sees(quota.prefix)) yield { cursor: `q${quota.prefix}`, quota };
}

/** Roles, then users, each sorted by name. */
function* allRows(access: AccessView, logTimeMs: number): Iterable<Row> {
  for (const name of [ADMIN, ...access.roles.keys()].toSorted()) yield* roleRow(access, name);
  for (const name of [...access.users.keys()].toSorted()) yield* userRow(access, name, logTimeMs);
}

function* ownRows(access: AccessView, name: string, logTimeMs: number): Iterable<Row> {
  for (const role of access.users.get(name)?.roles.toSorted() ?? []) yield* roleRow(access, role);
  yield* userRow(access, name, logTimeMs);
}

function* roleRow({ roles }: AccessView, name: string): Iterable<Row> {
  const grants = name === ADMIN ? ADMIN_GRANTS : roles.get(name);
  if (grants === undefined) return;
  const { rename = [], ...visible } = grants;
  const renamed = rename.map(([command]) => command);
  yield { cursor: `r${name}`, role: { name, ...visible, ...(renamed.length > 0 && { renamed }) } };
}

function* userRow({ users }: AccessView, name: string, logTimeMs: number): Iterable<Row> {
  const user = users.get(name);
  if (user !== undefined) yield { cursor: `u${name}`, user: shown(name, user, logTimeMs) };
}

const shown = (name: string, { roles, password, tokens, isOff }: User, logTimeMs: number): ShownUser => ({
  name,
  roles,
  hasPassword: password?.input === 'none' || hashesOf(password).length > 0,
  ...(password?.input === 'none' && { acceptsAnyPassword: true }),
  ...(isOff && { isOff }),
  tokens: Object.entries(tokens).map(([id, { endsAtMs, isLogin, label, createdAtMs, usedAtMs }]) => ({
    id,
    ttlMs: endsAtMs === 0 ? 0 : Math.max(1, endsAtMs - logTimeMs),
    ...(isLogin && { isLogin }),
    label,
    createdAtMs,
    usedAtMs,
  })),
});
