import { counted } from '../../ui/figures.ts';
import { Badge, Button, Mark, ThemeButton, toast } from '../../ui/index.ts';
import { account, logOut } from '../api/account.ts';
import { isReached, sentence, textOfError } from '../api/request.ts';
import { cluster, endpointsOf, ownState, problems, shortClusterId } from '../api/cluster.ts';
import { severities } from '../cluster/problems.tsx';
import { linkTo, route, views, type View } from './route.ts';
import { LabLink } from './lab-link.tsx';
import { leave } from './unsaved.ts';

export const titles: Readonly<Record<View, string>> = {
  cluster: 'Cluster',
  keys: 'Keys',
  live: 'Live',
  load: 'Load',
  slow: 'Slow requests',
  storage: 'Storage',
  access: 'Access',
  quotas: 'Quotas',
  backups: 'Backups',
};

export function Header() {
  const user = account.value?.user ?? null;
  return (
    <header class="header">
      <a class="brand" href={linkTo('cluster')}>
        <Mark />
        kvraft
      </a>
      <ClusterName />
      <nav class="views" aria-label="Views">
        {views.map((view) => (
          <a key={view} href={linkTo(view)} aria-current={view === route.value.view ? 'page' : undefined}>
            {titles[view]}
          </a>
        ))}
        <LabLink>Lab</LabLink>
      </nav>
      <div class="header-end">
        <ProblemBadge />
        <LeaderBadge />
        <ThemeButton />
        {user !== null && (
          <>
            <span class="user quiet">{user}</span>
            <Button
              kind="quiet"
              onClick={() =>
                leave(() => void logOut().catch((error: unknown) => toast(textOfError(error), 'bad')))
              }
            >
              Log out
            </Button>
          </>
        )}
      </div>
    </header>
  );
}

/** The host of this server and the cluster's ID, as in `kvraft status`. A tunnel or a proxy hides both from the address bar. */
function ClusterName() {
  const own = ownState.value;
  if (own === null || shortClusterId.value === '') return null;
  const { host } = endpointsOf(own.id) ?? {};
  return (
    <span class="cluster-name quiet" title={`Cluster ${own.clusterId}, through server ${own.id}`}>
      Cluster {shortClusterId.value}
      {host !== undefined && <span> at {host}</span>}
    </span>
  );
}

/** Shows in every view that the cluster needs an operator. */
function ProblemBadge() {
  const urgent = problems.value.filter(({ severity }) => severity !== 'notice');
  const [first] = urgent;
  if (first === undefined || !isReached.value) return null;
  const [server] = urgent.length === 1 ? first.servers : [];
  return (
    <a
      class="badge-link"
      href={linkTo('cluster', { server: server?.toString() })}
      title={urgent.map(({ summary }) => sentence(summary)).join('\n')}
    >
      <Badge tone={severities[first.severity].tone}>{counted(urgent.length, 'problem')}</Badge>
    </a>
  );
}

function LeaderBadge() {
  if (!isReached.value) return <Badge tone="bad">Disconnected</Badge>;
  if (cluster.value === null) return null;
  const { leaderId } = cluster.value;
  return leaderId === null ? (
    <Badge tone="bad">No leader</Badge>
  ) : (
    <Badge tone="good">Leader: server {leaderId}</Badge>
  );
}
