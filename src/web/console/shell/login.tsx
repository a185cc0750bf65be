import { useState } from 'preact/hooks';
import { Button, Field, Mark, Notice } from '../../ui/index.ts';
import { logIn } from '../api/account.ts';
import { ApiError, textOfError } from '../api/request.ts';

export function Login() {
  const [fault, setFault] = useState<string | null>(null);
  const [isBusy, setBusy] = useState(false);
  const submit = async (form: HTMLFormElement): Promise<void> => {
    const fields = new FormData(form);
    setBusy(true);
    try {
      await logIn(fields.get('user') as string, fields.get('password') as string);
    } catch (error) {
      const isUnknown = error instanceof ApiError && error.status === 401;
      setFault(isUnknown ? 'Incorrect user name or password.' : textOfError(error));
      setBusy(false);
    }
  };
  return (
    <main class="login">
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void submit(event.currentTarget);
        }}
      >
        <Mark size={40} />
        <h1>Log in to kvraft</h1>
        {fault !== null && <Notice tone="bad">{fault}</Notice>}
        <Field label="User" name="user" required autofocus autocomplete="username" autocapitalize="none" />
        <Field label="Password" name="password" type="password" required autocomplete="current-password" />
        <Button kind="primary" type="submit" isBusy={isBusy}>
          Log in
        </Button>
      </form>
    </main>
  );
}
