import { useEffect } from 'preact/hooks';
import { Toasts, Button, Dialog, Hidden } from '../../ui/index.ts';
import { AccessView } from '../access/access-view.tsx';
import { account, watchAccount } from '../api/account.ts';
import { shortClusterId, watchCluster } from '../api/cluster.ts';
import { BackupsView } from '../backups/backups-view.tsx';
import { ClusterView } from '../cluster/cluster-view.tsx';
import { LoadView } from '../diagnosis/load-view.tsx';
import { SlowView } from '../diagnosis/slow-view.tsx';
import { StorageView } from '../diagnosis/storage-view.tsx';
import { KeysView } from '../keys/keys-view.tsx';
import { labelOfKey } from '../keys/redis-names.ts';
import { LiveView } from '../live/live-view.tsx';
import { QuotasView } from '../quotas/quotas-view.tsx';
import { Condition } from './condition.tsx';
import { Header, titles } from './header.tsx';
import { Login } from './login.tsx';
import { route, type View } from './route.ts';
import { useSearchKey } from './search-key.ts';
import './shell.css';
import { isUnsaved, decide, leaving } from './unsaved.ts';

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
  const id = shortClusterId.value;
  useEffect(() => {
    document.title = `${key === '' ? titles[view] : labelOfKey(key)} · kvraft ${id}`;
  }, [view, key, id]);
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
