/**
 * Edits roles and the roles of users, for the command line and the console. Some parts of a role restrict what the others grant, so
 * removing them would add permissions. Such an edit needs the administrator's consent, and an edit of something that another client
 * has changed is a conflict.
 */
import { hasCode, invalid, KvraftError } from '../common/errors.ts';

/** The prefixes and patterns can have any encoding. */
export interface EditedGrants {
  readonly read: readonly string[];
  readonly write: readonly string[];
  readonly manage: readonly string[];
  readonly ranges?: readonly { readonly right: 'read' | 'write' | 'both' }[] | undefined;
  readonly deny?: readonly string[] | undefined;
  readonly allow?: readonly string[] | undefined;
  readonly rules?: readonly string[] | undefined;
}

interface Role extends EditedGrants {
  readonly name: string;
  readonly renamed?: readonly string[] | undefined;
}

export interface AccessState {
  /** Absent unless the user is an administrator. */
  readonly version?: number | undefined;
  readonly roles: readonly Role[];
  readonly users: readonly { readonly name: string; readonly roles: readonly string[] }[];
}

/** Sets a role, removes it if `grants` is null, or sets the roles of a user. */
export type AccessEdit =
  | { readonly role: string; readonly grants: EditedGrants | null }
  | { readonly user: string; readonly roles: readonly string[] };

export interface EditTerms {
  /** The state on which the edit is based. Default: the one that is read first. */
  readonly seen?: AccessState;
  /** Whether the administrator accepts that these restrictions end. */
  readonly accepts: (lifted: readonly string[]) => boolean;
  /** How the administrator can accept them. */
  readonly advice: string;
  readonly read: () => Promise<AccessState>;
  /** Rejects with `VERSION_MISMATCH` unless users and roles have this version. */
  readonly write: (version: number | undefined) => Promise<unknown>;
}

/** Every login changes the version, so a write is repeated for as long as the edit's own subject stays the same. */
const ATTEMPTS_MAX = 20;

/** Rejects with `VERSION_MISMATCH` if another client has changed the subject, and `INVALID_ARGUMENT` for a lifted restriction. */
export async function editAccess(edit: AccessEdit, terms: EditTerms): Promise<void> {
  let { seen } = terms;
  for (let attempt = 1; ; attempt++) {
    const state = await terms.read();
    seen ??= state;
    if (subjectOf(state, edit) !== subjectOf(seen, edit)) {
      const subject = 'role' in edit ? `the role "${edit.role}"` : `the roles of "${edit.user}"`;
      throw new KvraftError(
        'VERSION_MISMATCH',
        `another client has changed ${subject}, so nothing was saved`,
      );
    }
    const lifted = liftedBy(state, edit);
    if (lifted.length > 0 && !(canBeAccepted(edit) && terms.accepts(lifted))) {
      const advice = canBeAccepted(edit) ? terms.advice : 'first change the roles of its users';
      throw invalid(`this would add permissions, because ${lifted.join(', and ')}; ${advice}`);
    }
    try {
      return void (await terms.write(state.version));
    } catch (error) {
      if (attempt === ATTEMPTS_MAX || !hasCode(error, 'VERSION_MISMATCH')) throw error;
    }
  }
}

/** The server refuses to remove a role that restricts a user, whatever the administrator accepts. */
export const canBeAccepted = (edit: AccessEdit): boolean => !('role' in edit) || edit.grants !== null;

const subjectOf = ({ roles, users }: AccessState, edit: AccessEdit): string | undefined =>
  JSON.stringify(
    'role' in edit
      ? roles.find(({ name }) => name === edit.role)
      : users.find(({ name }) => name === edit.user)?.roles,
  );

const commandRulesOf = ({ rules = [] }: Pick<EditedGrants, 'rules'>): string[] =>
  rules.filter((rule) => /^[+-]/.test(rule)).map((rule) => rule.toLowerCase());

/** Removes a rule. A role without command rules restricts no command, so `-@all` takes the place of the last one. */
export function withoutRule(rules: readonly string[], at: number): readonly string[] {
  const rest = rules.toSpliced(at, 1);
  const isLast = commandRulesOf({ rules }).length > 0 && commandRulesOf({ rules: rest }).length === 0;
  return isLast && rules[at] !== '-@all' ? rules.with(at, '-@all') : rest;
}

/** Describes each restriction that an edit ends for a user who keeps some permission. It errs on the side of naming one. */
export function liftedBy({ roles, users }: AccessState, edit: AccessEdit): string[] {
  const before = new Map(roles.map((role) => [role.name, role]));
  const after = new Map(before);
  let holders: (readonly [had: readonly string[], has: readonly string[]])[];
  if ('role' in edit) {
    const { role: name, grants } = edit;
    if (grants === null) after.delete(name);
    else after.set(name, { ...grants, name, renamed: before.get(name)?.renamed });
    // The role by itself stands for its future users.
    const lists = [[name], ...users.map((user) => user.roles).filter((own) => own.includes(name))];
    holders = lists.map((own) => [own, own]);
  } else holders = users.filter(({ name }) => name === edit.user).map((user) => [user.roles, edit.roles]);
  const lifted = holders.flatMap(([had, has]) =>
    liftedFor(
      had.flatMap((name) => before.get(name) ?? []),
      has.flatMap((name) => after.get(name) ?? []),
    ),
  );
  return [...new Set(lifted)];
}

/** Compares all roles of one user. */
function liftedFor(before: readonly Role[], after: readonly Role[]): string[] {
  if (!after.some(grantsAny)) return [];
  const lost = (field: 'deny' | 'renamed'): string[] => {
    const namesIn = (roles: readonly Role[]): string[] =>
      roles.flatMap((role) => role[field] ?? []).map((name) => name.toLowerCase().replace(' ', '|'));
    const kept = new Set(namesIn(after));
    return namesIn(before).filter((name) => !kept.has(name));
  };
  const hasKeyPatterns = ({ rules = [] }: Role): boolean => rules.some((rule) => /^[~%]/.test(rule));
  const freesRanges =
    before.some(hasKeyPatterns) &&
    after.some(({ ranges = [] }) => ranges.some(({ right }) => right === 'write')) &&
    !after.some(hasKeyPatterns);
  return [
    ...lost('deny').map((command) => `${command} would no longer be denied`),
    ...lost('renamed').map((command) => `${command} would no longer be renamed`),
    ...before.flatMap((role) => liftedRules(role, after.find(({ name }) => name === role.name) ?? {})),
    ...(freesRanges ? ['without a key pattern, Redis commands can write to write-only ranges'] : []),
  ];
}

const grantsAny = ({ read, write, manage, ranges = [], allow = [], rules = [] }: Role): boolean =>
  [read, write, manage, ranges, allow].some(({ length }) => length > 0) ||
  rules.some((rule) => !rule.startsWith('-'));

function liftedRules(role: Role, next: Pick<EditedGrants, 'rules'>): string[] {
  const [old, kept] = [commandRulesOf(role), commandRulesOf(next)];
  if (kept.length === 0)
    return old.length === 0 || old.at(-1) === '+@all'
      ? []
      : [`the role "${role.name}" would no longer restrict Redis commands`];
  const count = (rules: readonly string[], rule: string): number =>
    rules.filter((each) => each === rule).length;
  // A rule that forbids a command matters only after one that allows some. Its opposite is an explicit grant.
  const firstGrant = old.findIndex((rule) => rule.startsWith('+'));
  return (firstGrant === -1 ? [] : old.slice(firstGrant))
    .filter((rule) => rule.startsWith('-') && count(kept, rule) < count(old, rule))
    .filter((rule) => count(kept, `+${rule.slice(1)}`) <= count(old, `+${rule.slice(1)}`))
    .map((rule) => `the role "${role.name}" would lose the rule ${rule}`);
}
