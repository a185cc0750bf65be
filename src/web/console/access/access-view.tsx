import { useState } from 'preact/hooks';
import type { Access } from '../../../api/http/access.ts';
import { trimName } from '../../../common/input/words.ts';
import { counted } from '../../ui/figures.ts';
import { Badge, Field, Notice, Tabs } from '../../ui/index.ts';
import { changeAccess, isAdministrator } from '../api/access.ts';
import { logIn } from '../api/account.ts';
import { ownState } from '../api/cluster.ts';
import { goTo, route } from '../shell/route.ts';
import { AccessPage, manages, Open } from './access-page.tsx';
import { ChangeDialog } from './change-dialog.tsx';
import { Roles } from './roles.tsx';
import { Tokens } from './tokens.tsx';
import { Users } from './users.tsx';

const tabs = [
  { id: 'users', title: 'Users', Content: Users },
  { id: 'roles', title: 'Roles', Content: Roles },
  { id: 'tokens', title: 'Tokens', Content: Tokens },
] as const;

/** The number of anonymous clients that are listed before authentication is enabled. */
const ADDRESSES_MAX = 10;

/** Users, roles and tokens, and the switch for authentication. */
export function AccessView() {
  const { id, Content } = tabs.find(({ id }) => id === route.value.fields['what']) ?? tabs[0];
  return (
    <AccessPage
      title="Access"
      restriction="You are not an administrator, so you see only your own user, roles and tokens. You can change your password."
    >
      {(state) => (
        <>
          <Authentication state={state} />
          <Tabs label="Access views" tabs={tabs} current={id} onSelect={(what) => goTo('access', { what })}>
            <div class="admin-panel">
              <Content state={state} />
            </div>
          </Tabs>
        </>
      )}
    </AccessPage>
  );
}

function Authentication({ state }: { readonly state: Access }) {
  const hasAdministrator = state.users.some((user) => isAdministrator(user, state.roles));
  if (state.isOn)
    return (
      <div class="admin-row">
        <p>
          <Badge tone="good">Authentication is enabled</Badge>
        </p>
        {manages() && ownState.value !== null && ownState.value.keepsAuthentication !== true && (
          <Open label="Disable authentication" opens={<DisableDialog />} />
        )}
      </div>
    );
  return (
    <Notice tone="warn">
      <div class="admin-row">
        <p>
          <strong>Authentication is disabled.</strong> Local clients have full access, regardless of users and
          roles. So do other machines, unless protected mode refuses them.{' '}
          {!hasAdministrator && 'To enable it, first create a user with the admin role.'}
        </p>
        {hasAdministrator && <Open label="Enable authentication" opens={<EnableDialog state={state} />} />}
      </div>
    </Notice>
  );
}

const DisableDialog = () => (
  <ChangeDialog
    title="Disable authentication?"
    verb="Disable"
    isDestructive
    change={{ op: 'disable' }}
    done="Authentication is disabled."
  >
    <p>
      Local clients will be able to read, change and delete all keys and users. In protected mode, which is
      the default, clients on other machines will be locked out, and that can include this console. Without
      it, they will have full access too. Users, roles and tokens are kept.
    </p>
  </ChangeDialog>
);

function EnableDialog({ state: { unnamed } }: { readonly state: Access }) {
  const [user, setUser] = useState('');
  const [password, setPassword] = useState('');
  const listed = unnamed.slice(0, ADDRESSES_MAX).map(({ address }) => address || 'an embedding program');
  const more = unnamed.length - listed.length;
  return (
    <ChangeDialog
      title="Enable authentication?"
      verb="Enable"
      change={{ op: 'enable' }}
      done="Authentication is enabled."
      send={async (change) => {
        await logIn({ user: trimName(user), password });
        return changeAccess(change);
      }}
    >
      <p>
        Clients without credentials will be refused immediately. To find them on all servers, run{' '}
        <code>kvraft auth watch</code> first.
      </p>
      {listed.length > 0 && (
        <p>
          This server has had anonymous connections, which can include this console, from {listed.join(', ')}
          {more > 0 && ` and ${counted(more, 'more address', 'more addresses')}`}.
        </p>
      )}
      <p>Log in as an administrator, so that you do not lock yourself out.</p>
      <Field
        label="User"
        required
        autofocus
        autocomplete="username"
        autocapitalize="none"
        value={user}
        onInput={({ currentTarget }) => setUser(currentTarget.value)}
      />
      <Field
        label="Password or token"
        type="password"
        required
        autocomplete="current-password"
        value={password}
        onInput={({ currentTarget }) => setPassword(currentTarget.value)}
      />
    </ChangeDialog>
  );
}
