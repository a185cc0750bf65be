import { useState } from 'preact/hooks';
import type { Access, Token, User } from '../../../api/http/access.ts';
import { parseDuration } from '../../../common/input/parse-duration.ts';
import { trimWord } from '../../../common/input/words.ts';
import { spanText } from '../../ui/figures.ts';
import { Badge, Button, Dialog, Field, Notice, Table, type Column } from '../../ui/index.ts';
import { copyText } from '../value/copy-text.ts';
import { actionsColumn, manages, Open, titled } from './access-page.tsx';
import { ChangeDialog, closeDialog } from './change-dialog.tsx';

interface Row extends Token {
  readonly user: string;
}

const dateTime = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'short' });

function lastUseText({ createdAt, lastUsedAt }: Token): string {
  if (lastUsedAt !== null) return dateTime.format(lastUsedAt);
  return createdAt === null ? 'unknown' : 'none recorded';
}

export function Tokens({ state: { users, token: own } }: { readonly state: Access }) {
  const rows = users
    .flatMap(({ name, tokens }) => tokens.map((token) => ({ ...token, user: name })))
    .toSorted((a, b) => Number(a.isLogin) - Number(b.isLogin));
  const columns: Column<Row>[] = [
    {
      title: 'Token ID',
      cell: ({ id, isLogin }) => (
        <>
          <span class="mono">{id}</span>{' '}
          {id === own ? <Badge tone="good">This browser</Badge> : isLogin && <Badge>Login</Badge>}
        </>
      ),
    },
    titled({ title: 'User', cell: ({ user }) => <bdi>{user}</bdi> }),
    titled({ title: 'Label', cell: ({ label }) => <bdi>{label}</bdi> }),
    titled({
      title: 'Created',
      cell: ({ createdAt }) => (createdAt === null ? 'unknown' : dateTime.format(createdAt)),
    }),
    titled({ title: 'Last use', cell: lastUseText }),
    titled({ title: 'Expires', cell: ({ ttl }) => (ttl === null ? 'never' : `in ${spanText(ttl * 1_000)}`) }),
  ];
  if (manages())
    columns.push(
      actionsColumn((row) => (
        <Open kind="quiet" label={`Revoke ${row.id}`} text="Revoke" opens={<RevokeDialog token={row} />} />
      )),
    );
  return (
    <>
      {manages() && users.length > 0 && (
        <Open kind="primary" icon="add" label="New token" opens={<NewTokenDialog users={users} />} />
      )}
      <Table
        label="Tokens"
        columns={columns}
        rows={rows}
        keyOf={({ id }) => id}
        empty={
          users.length === 0 ? 'No tokens. A token belongs to a user, so create a user first.' : 'No tokens.'
        }
      />
    </>
  );
}

function NewTokenDialog({ users }: { readonly users: readonly User[] }) {
  const [user, setUser] = useState('');
  const [typed, setTyped] = useState('');
  const [typedLabel, setTypedLabel] = useState('');
  const label = typedLabel.trim();
  const text = trimWord(typed);
  const ttlMs = text === '' ? undefined : parseDuration(text);
  return (
    <ChangeDialog
      title="New token"
      verb="Create token"
      change={
        ttlMs === null
          ? null
          : {
              op: 'create-token',
              user,
              ...(ttlMs !== undefined && { ttl: `${ttlMs}ms` }),
              ...(label !== '' && { label }),
            }
      }
      done={(token) => <TokenDialog user={user} token={token} />}
    >
      <label class="field">
        <span class="field-label">User</span>
        <select
          class="input"
          required
          autofocus
          value={user}
          onChange={({ currentTarget }) => setUser(currentTarget.value)}
        >
          <option value="">Choose a user</option>
          {users.map(({ name }) => (
            <option key={name} value={name}>
              {name}
            </option>
          ))}
        </select>
      </label>
      <Field
        label="Expires after"
        placeholder="never"
        hint={
          ttlMs == null ? 'A duration, such as 12h or 30d.' : `The token will expire in ${spanText(ttlMs)}.`
        }
        fault={ttlMs === null ? 'Enter a duration, such as 12h or 30d.' : undefined}
        value={typed}
        onInput={({ currentTarget }) => setTyped(currentTarget.value)}
      />
      <Field
        label="Label"
        placeholder="none"
        hint="What the token is for."
        value={typedLabel}
        onInput={({ currentTarget }) => setTypedLabel(currentTarget.value)}
      />
    </ChangeDialog>
  );
}

const TokenDialog = ({ user, token }: { readonly user: string; readonly token: string }) => (
  <Dialog
    title={`Token for ${user}`}
    onClose={closeDialog}
    onSubmit={closeDialog}
    actions={
      <>
        <Button icon="copy" autofocus onClick={() => void copyText(token)}>
          Copy
        </Button>
        <Button kind="primary" type="submit">
          Done
        </Button>
      </>
    }
  >
    <Notice tone="warn">
      Copy the token now. The cluster stores only its hash, so it cannot be shown again.
    </Notice>
    <code class="secret">{token}</code>
  </Dialog>
);

const RevokeDialog = ({ token: { id, user } }: { readonly token: Row }) => (
  <ChangeDialog
    title={`Revoke a token of ${user}?`}
    verb="Revoke token"
    isDestructive
    change={{ op: 'remove-token', id }}
    done="Token revoked."
  >
    <p>
      Clients that use the token <span class="mono">{id}</span>, or have logged in with it, are refused
      immediately. This cannot be undone.
    </p>
  </ChangeDialog>
);
