import { useState } from 'preact/hooks';
import type { Access, Role, User } from '../../../api/http/access.ts';
import { trimName } from '../../../common/input/words.ts';
import { counted } from '../../ui/figures.ts';
import { Badge, Field, Table, type Column } from '../../ui/index.ts';
import { changeAccess } from '../api/access.ts';
import { renewLogin } from '../api/account.ts';
import { actionsColumn, manages, Open, titled } from './access-page.tsx';
import { ChangeDialog } from './change-dialog.tsx';
import { Checkbox } from './inputs.tsx';
import { Permissions } from './roles.tsx';

function credentialsOf({ hasPassword, acceptsAnyPassword, isOff, tokens }: User): string {
  if (isOff === true) return 'disabled';
  const { length } = tokens.filter(({ isLogin }) => !isLogin);
  const kinds = [
    ...(hasPassword ? [acceptsAnyPassword === true ? 'any password' : 'password'] : []),
    ...(length > 0 ? [counted(length, 'token')] : []),
  ];
  return kinds.join(', ') || 'client certificate only';
}

export function Users({ state }: { readonly state: Access }) {
  const columns: readonly Column<User>[] = [
    {
      title: 'User',
      cell: ({ name }) => (
        <>
          <bdi>{name}</bdi> {name === state.user && <Badge>You</Badge>}
        </>
      ),
    },
    titled({
      title: 'Roles',
      cell: ({ roles }) =>
        roles.length === 0 ? (
          <span class="quiet">none</span>
        ) : (
          roles.map((role, at) => (
            <>
              {at > 0 && ', '}
              <bdi>{role}</bdi>
            </>
          ))
        ),
    }),
    titled({ title: 'Credentials', cell: credentialsOf }),
    actionsColumn((user) => (
      <>
        {manages() && (
          <Open
            kind="quiet"
            label={`Roles of ${user.name}`}
            text="Roles"
            opens={<RolesDialog user={user} roles={state.roles} />}
          />
        )}
        <Open
          kind="quiet"
          label={`Password of ${user.name}`}
          text="Password"
          opens={<PasswordDialog user={user} isOwn={user.name === state.user} />}
        />
        {manages() && (
          <Open
            kind="quiet"
            icon="delete"
            label={`Delete ${user.name}`}
            text={null}
            opens={<DeleteDialog user={user} />}
          />
        )}
      </>
    )),
  ];
  return (
    <>
      {manages() && (
        <Open kind="primary" icon="add" label="New user" opens={<NewUserDialog roles={state.roles} />} />
      )}
      <Table
        label="Users"
        columns={columns}
        rows={state.users}
        keyOf={({ name }) => name}
        empty="No users."
      />
    </>
  );
}

interface RoleChoiceProps {
  readonly roles: readonly Role[];
  readonly chosen: readonly string[];
  readonly onChange: (chosen: readonly string[]) => void;
}

const RoleChoice = ({ roles, chosen, onChange }: RoleChoiceProps) => (
  <fieldset class="role-choice">
    <legend class="field-label">Roles</legend>
    {roles.map((role) => (
      <Checkbox
        key={role.name}
        isChecked={chosen.includes(role.name)}
        onChange={(isChecked) =>
          onChange(isChecked ? [...chosen, role.name] : chosen.filter((name) => name !== role.name))
        }
      >
        <bdi>{role.name}</bdi>
        <span class="field-hint">
          <Permissions grants={role} />
        </span>
      </Checkbox>
    ))}
  </fieldset>
);

/** Returns the fields for a new password, and the password: null for none, or undefined until it has been typed twice. */
function useNewPassword(canBeNone: boolean): readonly [preact.JSX.Element, string | null | undefined] {
  const [isNone, setNone] = useState(false);
  const [password, setPassword] = useState('');
  const [repeated, setRepeated] = useState('');
  const common = { type: 'password', required: true, autocomplete: 'new-password' } as const;
  const fields = (
    <>
      {!isNone && (
        <>
          <Field
            {...common}
            label="New password"
            value={password}
            onInput={({ currentTarget }) => setPassword(currentTarget.value)}
          />
          <Field
            {...common}
            label="Repeat the password"
            fault={password.startsWith(repeated) ? undefined : 'The passwords do not match.'}
            value={repeated}
            onInput={({ currentTarget }) => setRepeated(currentTarget.value)}
          />
        </>
      )}
      {canBeNone && (
        <Checkbox isChecked={isNone} onChange={setNone}>
          No password: authenticate with a token or a client certificate
        </Checkbox>
      )}
    </>
  );
  return [fields, isNone ? null : password !== '' && password === repeated ? password : undefined];
}

function NewUserDialog({ roles: all }: { readonly roles: readonly Role[] }) {
  const [user, setUser] = useState('');
  const [roles, setRoles] = useState<readonly string[]>([]);
  const [passwordFields, password] = useNewPassword(true);
  return (
    <ChangeDialog
      title="New user"
      verb="Create user"
      change={
        password === undefined
          ? null
          : { op: 'set-user', user: trimName(user), when: 'absent', roles, password }
      }
      done="User created."
    >
      <Field
        label="Name"
        required
        autofocus
        autocapitalize="none"
        value={user}
        onInput={({ currentTarget }) => setUser(currentTarget.value)}
      />
      {passwordFields}
      <RoleChoice roles={all} chosen={roles} onChange={setRoles} />
    </ChangeDialog>
  );
}

function RolesDialog({ user, roles: all }: { readonly user: User; readonly roles: readonly Role[] }) {
  const [roles, setRoles] = useState(user.roles);
  return (
    <ChangeDialog
      title={`Roles of ${user.name}`}
      verb="Save"
      change={{ op: 'set-user', user: user.name, when: 'present', roles }}
      done="Roles saved."
    >
      <RoleChoice roles={all} chosen={roles} onChange={setRoles} />
      <p class="quiet">The change applies immediately, even to open connections.</p>
    </ChangeDialog>
  );
}

function PasswordDialog({ user: { name: user }, isOwn }: { readonly user: User; readonly isOwn: boolean }) {
  const [passwordFields, password] = useNewPassword(manages());
  return (
    <ChangeDialog
      title={`Password of ${user}`}
      verb={password === null ? 'Remove password' : 'Set password'}
      isDestructive={password === null}
      change={password === undefined ? null : { op: 'set-user', user, when: 'present', password }}
      done={password === null ? 'Password removed.' : 'Password set.'}
      send={(change) =>
        isOwn && password != null
          ? renewLogin(user, password, () => changeAccess(change))
          : changeAccess(change)
      }
    >
      {passwordFields}
      <p class="quiet">
        The old password stops working immediately, and all logins of this user end. Other tokens stay valid.
      </p>
    </ChangeDialog>
  );
}

const DeleteDialog = ({ user: { name } }: { readonly user: User }) => (
  <ChangeDialog
    title={`Delete user ${name}?`}
    verb="Delete user"
    isDestructive
    change={{ op: 'remove-user', user: name }}
    done="User deleted."
  >
    <p>
      The user’s password and tokens stop working immediately. No keys are deleted. This cannot be undone.
    </p>
  </ChangeDialog>
);
