import { Notice } from '../../ui/index.ts';
import { isReached } from '../api/ask.ts';
import { cluster, isLeaderless, isWell, otherConsoles, ownState } from '../api/cluster.ts';
import { linkTo, place } from './address.ts';
import { LabLink } from './lab-link.tsx';
import { StartHint } from './start-hint.tsx';
import { isUnsaved } from './unsaved.ts';

/** Says above every view what it cannot do now, and what helps. */
export function Condition() {
  const { answeredBy, servers = [] } = cluster.value ?? {};
  const name = answeredBy === undefined ? 'This server' : `Server ${answeredBy}`;
  if (!isReached.value) return <Unreached name={name} />;
  if (!isLeaderless.value) return null;
  const { voters = [] } = ownState.value ?? {};
  const down = voters.filter((voter) => !servers.some(({ id, up }) => id === voter && up));
  const able = voters.filter((voter) => servers.some((server) => server.id === voter && isWell(server)));
  // They elect a leader by themselves as long as they are a majority.
  const isStuck = able.length * 2 <= voters.length;
  return (
    <div class="condition">
      <Notice tone="warn">
        <strong>No server leads.</strong> You see what {name.toLowerCase()} knows, which may be old, and
        nothing can be changed now.{' '}
        {place.value.view === 'cluster' ? (
          <LabLink scene="noLeader">Watch in the lab what happens</LabLink>
        ) : (
          <>
            <a href={linkTo('cluster')}>See why</a>, or{' '}
            <LabLink scene="noLeader">watch in the lab what happens</LabLink>
          </>
        )}
        .{isStuck && <StartHint ids={down} />}
      </Notice>
    </div>
  );
}

function Unreached({ name }: { readonly name: string }) {
  const others = otherConsoles();
  // What is typed here stays here, and can be copied.
  const target = isUnsaved.value ? '_blank' : undefined;
  return (
    <div class="condition">
      <Notice tone="bad">
        <strong>{name} does not answer.</strong> The page tries again by itself.
        {others.length > 0 && ' Go on at '}
        {others.map(({ id, address }, at) => (
          <>
            {at === 0 ? '' : at === others.length - 1 ? ' or ' : ', '}
            <a href={address} target={target}>
              server {id}
            </a>
          </>
        ))}
        {others.length > 0 &&
          (target === undefined ? '.' : ', in another tab: what you have typed stays in this one.')}
      </Notice>
    </div>
  );
}
