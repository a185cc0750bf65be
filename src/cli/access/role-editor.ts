import { Option } from 'commander';
import type { UserChange } from '../../api/access-change.ts';
import { editAccess, type AccessEdit, type AccessState } from '../../api/access-edits.ts';
import type { AccessPage } from '../../api/wire/access-page.ts';
import { defined } from '../../base/defined.ts';
import { AccessManager, accessPages } from '../../client/access-manager.ts';
import type { CallOptions } from '../../client/index.ts';
import type { Sender } from '../../client/sender.ts';
import { KvraftError } from '../../common/errors.ts';

export interface EditOptions {
  readonly liftRestrictions?: true;
  /** Refuses to replace a role. */
  readonly onlyCreates?: boolean;
}

export const liftOption = (): Option =>
  new Option('--lift-restrictions', 'accept that users gain commands which a rule or --deny has withheld');

/** Sends the changes of roles, and of the roles of existing users, through `editAccess`. */
export class RoleEditor extends AccessManager {
  readonly #sender: Sender;
  readonly #options: EditOptions;

  constructor(sender: Sender, options: EditOptions) {
    super(sender);
    this.#sender = sender;
    this.#options = options;
  }

  override async change(change: UserChange, options: CallOptions = {}): Promise<void> {
    const edit = editOf(change);
    if (edit === null) return super.change(change, options);
    const seen = await this.#read(options);
    if (
      this.#options.onlyCreates === true &&
      'role' in edit &&
      seen.roles.some(({ name }) => name === edit.role)
    )
      throw new KvraftError(
        'EXISTS',
        `role ${JSON.stringify(edit.role)} already exists: replace it with kvraft role set`,
      );
    const liftRestrictions = this.#options.liftRestrictions === true;
    return editAccess(edit, {
      seen,
      read: () => this.#read(options),
      write: (version) =>
        super.change({ ...change, ...defined({ version }) }, { ...options, liftRestrictions }),
    });
  }

  async #read(options: CallOptions): Promise<AccessState> {
    const pages: AccessPage[] = await Array.fromAsync(accessPages(this.#sender, options));
    return {
      version: pages[0]?.version,
      roles: pages.flatMap(({ roles }) => roles),
      users: pages.flatMap(({ users }) => users),
    };
  }
}

function editOf(change: UserChange): AccessEdit | null {
  if (change.action === 'set-role' || change.action === 'remove-role') return { role: change.role };
  if (change.action !== 'set-user' || change.when !== 'present' || change.roles === undefined) return null;
  return { user: change.user };
}
