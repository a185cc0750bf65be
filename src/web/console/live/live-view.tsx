import { Tabs } from '../../ui/index.ts';
import { goTo, route } from '../shell/route.ts';
import { Changes } from './changes.tsx';
import { Holders } from './holders.tsx';
import './live.css';

const tabs = [
  { id: 'changes', title: 'Changes' },
  { id: 'locks', title: 'Locks' },
  { id: 'leases', title: 'Leases' },
  { id: 'sessions', title: 'Sessions' },
  { id: 'clients', title: 'Clients' },
] as const;

/** Live key changes, and the current locks, leases, sessions and clients. */
export function LiveView() {
  const { fields } = route.value;
  const what = tabs.find(({ id }) => id === fields['what'])?.id ?? 'changes';
  return (
    <div class="live">
      <h1 class="unseen">Live</h1>
      <Tabs
        label="Live views"
        tabs={tabs}
        current={what}
        onSelect={(id) => goTo('live', { ...fields, what: id === 'changes' ? undefined : id })}
      >
        {what === 'changes' ? <Changes prefix={fields['in'] ?? ''} /> : <Holders key={what} what={what} />}
      </Tabs>
    </div>
  );
}
