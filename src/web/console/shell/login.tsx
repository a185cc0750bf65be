import type { ComponentChildren } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Credentials } from '../../../api/wire/credentials.ts';
import { trimName, trimWord } from '../../../common/input/words.ts';
import { Button, Field, Mark, Notice } from '../../ui/index.ts';
import { account, logIn, readAccount } from '../api/account.ts';
import { ApiError, textOfError } from '../api/request.ts';
import { whileVisible } from './visible.ts';

const ACCOUNT_POLL_MS = 5_000;

/** Tokens and passwords have separate forms, so that password managers do not confuse them. */
export function Login() {
  // Another tab may log in, or an administrator may disable authentication.
  useEffect(() => whileVisible(ACCOUNT_POLL_MS, readAccount), []);
  const isRedis = account.value?.isRedis === true;
  const byToken = (
    <LoginForm
      verb="Use token"
      refusal="This token is incorrect, expired or revoked."
      credentialsOf={(field) => ({ token: trimWord(field('token')) })}
    >
      <Field
        label="Token"
        name="token"
        type="password"
        placeholder="kvraft_…"
        required
        autofocus={!isRedis}
        hint={
          !isRedis && (
            <>
              <code>kvraft init --secure</code> writes the administrator’s token to{' '}
              <code>clients/admin/token</code>.
            </>
          )
        }
      />
    </LoginForm>
  );
  const byPassword = (
    <LoginForm
      verb="Log in"
      refusal="Incorrect user name or password."
      credentialsOf={(field) => ({ user: trimName(field('user')), password: field('password') })}
    >
      <Field
        label="User"
        name="user"
        defaultValue={isRedis ? 'default' : ''}
        required
        autocomplete="username"
        autocapitalize="none"
      />
      <Field
        label="Password"
        name="password"
        type="password"
        autofocus={isRedis}
        required
        autocomplete="current-password"
      />
    </LoginForm>
  );
  return (
    <main class="login">
      <div>
        <Mark size={40} />
        <h1>Log in to kvraft</h1>
        {isRedis ? byPassword : byToken}
        <p class="login-or quiet">or</p>
        {isRedis ? byToken : byPassword}
      </div>
    </main>
  );
}

interface LoginFormProps {
  readonly verb: string;
  /** The message for credentials that the server does not accept. */
  readonly refusal: string;
  readonly credentialsOf: (field: (name: string) => string) => Credentials;
  readonly children: ComponentChildren;
}

function LoginForm({ verb, refusal, credentialsOf, children }: LoginFormProps) {
  const [fault, setFault] = useState<string | null>(null);
  const [isBusy, setBusy] = useState(false);
  const submit = async (form: HTMLFormElement): Promise<void> => {
    const fields = new FormData(form);
    setBusy(true);
    try {
      await logIn(credentialsOf((name) => fields.get(name) as string));
    } catch (error) {
      setFault(error instanceof ApiError && error.status === 401 ? refusal : textOfError(error));
      setBusy(false);
    }
  };
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        void submit(event.currentTarget);
      }}
    >
      {fault !== null && <Notice tone="bad">{fault}</Notice>}
      {children}
      <Button kind="primary" type="submit" isBusy={isBusy}>
        {verb}
      </Button>
    </form>
  );
}
