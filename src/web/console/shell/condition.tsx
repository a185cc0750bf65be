import { Notice } from '../../ui/index.ts';
import { isReached } from '../api/request.ts';
import { cluster, isLeaderless, otherConsoles, ownState, problems } from '../api/cluster.ts';
import { linkTo, route } from './route.ts';
import { LabLink } from './lab-link.tsx';
import { StartHint } from './start-hint.tsx';
import { isUnsaved } from './unsaved.ts';

/** A banner above every view, shown when the server is unreachable or the cluster has no leader. */
export function Condition() {
  const { answeredBy, servers = [] } = cluster.value ?? {};
  const name = answeredBy === undefined ? 'This server' : `Server ${answeredBy}`;
  if (!isReached.value) return <Unreached name={name} />;
  if (!isLeaderless.value) return null;
  const { voters = [] } = ownState.value ?? {};
  const down = voters.filter((voter) => !servers.some(({ id, up }) => id === voter && up));
  // A quorum elects a leader without intervention.
  const isStuck = problems.value.some(({ code }) => code === 'no-quorum');
  return (
    <div class="condition">
      <Notice tone="warn">
        <strong>The cluster has no leader.</strong> Data from {name.toLowerCase()} may be stale, and writes
        are unavailable.{' '}
        {route.value.view === 'cluster' ? (
          <LabLink scene="noLeader">See what happens in the lab</LabLink>
        ) : (
          <>
            <a href={linkTo('cluster')}>See why</a>, or{' '}
            <LabLink scene="noLeader">see what happens in the lab</LabLink>
          </>
        )}
        .{isStuck && <StartHint ids={down} />}
      </Notice>
    </div>
  );
}

function Unreached({ name }: { readonly name: string }) {
  const others = otherConsoles(linkTo(route.value.view, route.value.fields));
  // Open a new tab, so that unsaved text stays here and can be copied.
  const target = isUnsaved.value ? '_blank' : undefined;
  return (
    <div class="condition">
      <Notice tone="bad">
        <strong>{name} is not responding.</strong> Retrying automatically.
        {others.length > 0 && ' You can switch to '}
        {others.map(({ id, address }, at) => (
          <>
            {at === 0 ? '' : at === others.length - 1 ? ' or ' : ', '}
            <a href={address} target={target}>
              server {id}
            </a>
          </>
        ))}
        {others.length > 0 &&
          (target === undefined ? '.' : ' in a new tab. Your unsaved text stays in this tab.')}
      </Notice>
    </div>
  );
}
