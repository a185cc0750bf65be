/** Edits roles and the roles of users, for the command line and the console. An edit of something that another client has changed is a conflict. */
import { hasCode, KvraftError } from '../common/errors.ts';

export interface AccessState {
  /** Absent unless the user is an administrator. */
  readonly version?: number | undefined;
  readonly roles: readonly { readonly name: string }[];
  readonly users: readonly { readonly name: string; readonly roles: readonly string[] }[];
}

/** What is edited: a role, or the roles of a user. */
export type AccessEdit = { readonly role: string } | { readonly user: string };

export interface EditTerms {
  /** The state on which the edit is based. Default: the one that is read first. */
  readonly seen?: AccessState;
  readonly read: () => Promise<AccessState>;
  /** Rejects with `VERSION_MISMATCH` unless users and roles have this version. */
  readonly write: (version: number | undefined) => Promise<unknown>;
}

/** Every login changes the version, so a write is repeated for as long as the edit's own subject stays the same. */
const ATTEMPTS_MAX = 20;

/** Rejects with `VERSION_MISMATCH` if another client has changed the subject. */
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
    try {
      return void (await terms.write(state.version));
    } catch (error) {
      if (attempt === ATTEMPTS_MAX || !hasCode(error, 'VERSION_MISMATCH')) throw error;
    }
  }
}

const subjectOf = ({ roles, users }: AccessState, edit: AccessEdit): string | undefined =>
  JSON.stringify(
    'role' in edit
      ? roles.find(({ name }) => name === edit.role)
      : users.find(({ name }) => name === edit.user)?.roles,
  );

const hasCommandRule = (rules: readonly string[]): boolean => rules.some((rule) => /^[+-]/.test(rule));

/** Removes a rule. A role without command rules restricts no command, so `-@all` takes the place of the last one. */
export function withoutRule(rules: readonly string[], at: number): readonly string[] {
  const rest = rules.toSpliced(at, 1);
  const isLast = hasCommandRule(rules) && !hasCommandRule(rest);
  return isLast && rules[at] !== '-@all' ? rules.with(at, '-@all') : rest;
}
