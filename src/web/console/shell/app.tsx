import { useEffect, useState } from 'preact/hooks';
import { Toasts, Button, Dialog, Field, Hidden, Mark, Notice } from '../../ui/index.ts';
import { AccessView } from '../access/access-view.tsx';
import { account, watchAccount, logIn, readAccount } from '../api/account.ts';
import { watchCluster } from '../api/cluster.ts';
import { ApiError, textOfError } from '../api/request.ts';
import { BackupsView } from '../backups/backups-view.tsx';
import { ClusterView } from '../cluster/cluster-view.tsx';
import { LoadView } from '../diagnosis/load-view.tsx';
import { SlowView } from '../diagnosis/slow-view.tsx';
import { StorageView } from '../diagnosis/storage-view.tsx';
import { textOfKey } from '../keys/key-text.ts';
import { KeysView } from '../keys/keys-view.tsx';
import { LiveView } from '../live/live-view.tsx';
import { QuotasView } from '../quotas/quotas-view.tsx';
import { Condition } from './condition.tsx';
import { Header, titles } from './header.tsx';
import { route, type View } from './route.ts';
import { useSearchKey } from './search-key.ts';
import './shell.css';
import { isUnsaved, decide, leaving } from './unsaved.ts';
import { whileVisible } from './visible.ts';

const contents: Readonly<Record<View, () => preact.JSX.Element>> = {
  cluster: ClusterView,
  keys: KeysView,
  live: LiveView,
  load: LoadView,
  slow: SlowView,
  storage: StorageView,
  access: AccessView,
  quotas: QuotasView,
  backups: BackupsView,
};

export function App() {
  useEffect(watchAccount, []);
  useSearchKey();
  const { view, fields } = route.value;
  const { key = fields['in'] ?? '' } = fields;
  useEffect(() => {
    document.title = `${key === '' ? titles[view] : textOfKey(key)} · kvraft`;
  }, [view, key]);
  const needsLogin = account.value?.asksForUsers === true && account.value.user === null;
  // Before a login, the server would count each poll as a refused request.
  const canPoll = account.value !== null && !needsLogin;
  useEffect(() => (canPoll ? watchCluster(() => route.value.view !== 'cluster') : undefined), [canPoll]);
  const Content = contents[view];
  return (
    <>
      {needsLogin ? <Login /> : <Header />}
      {needsLogin ? null : <Condition />}
      {/* A login can expire during an edit. Keep the view mounted so that the text survives the next login. */}
      {(!needsLogin || isUnsaved.value) && (
        <main class={`view is-${view}`} style={needsLogin ? { display: 'none' } : {}}>
          <Hidden.Provider value={needsLogin}>{account.value !== null && <Content />}</Hidden.Provider>
        </main>
      )}
      <UnsavedDialog />
      <Toasts />
    </>
  );
}

/** Asks for confirmation before discarding unsaved text. Enter and Escape both keep the text. */
const UnsavedDialog = () =>
  leaving.value === null ? null : (
    <Dialog
      title="Discard unsaved changes?"
      onClose={() => decide(false)}
      onSubmit={() => decide(true)}
      actions={
        <>
          <Button autofocus onClick={() => decide(false)}>
            Keep editing
          </Button>
          <Button kind="danger" type="submit">
            Discard
          </Button>
        </>
      }
    >
      <p>Your changes have not been saved and will be lost.</p>
    </Dialog>
  );

const ACCOUNT_POLL_MS = 5_000;

function Login() {
  // Another tab may log in, or an administrator may disable authentication.
  useEffect(() => whileVisible(ACCOUNT_POLL_MS, readAccount), []);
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
