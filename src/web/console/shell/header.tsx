import { Badge, Button, Mark, ThemeButton, toast } from '../../ui/index.ts';
import { account, logOut } from '../api/account.ts';
import { isReached, textOfError } from '../api/request.ts';
import { cluster, isHealthy } from '../api/cluster.ts';
import { linkTo, route, views, type View } from './route.ts';
import { LabLink } from './lab-link.tsx';
import { leave } from './unsaved.ts';

export const titles: Readonly<Record<View, string>> = {
  cluster: 'Cluster',
  keys: 'Keys',
  live: 'Live',
  slow: 'Slow requests',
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
      <nav class="views" aria-label="Views">
        {views.map((view) => (
          <a key={view} href={linkTo(view)} aria-current={view === route.value.view ? 'page' : undefined}>
            {titles[view]}
          </a>
        ))}
        <LabLink>Lab</LabLink>
      </nav>
      <div class="header-end">
        <DownBadge />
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

/** Shows failed servers in every view, so that they are noticed before another one fails. */
function DownBadge() {
  const down = cluster.value?.servers.filter((server) => !isHealthy(server)) ?? [];
  const [first] = down;
  if (first === undefined || !isReached.value) return null;
  return (
    <a class="badge-link" href={linkTo('cluster', { server: String(first.id) })}>
      <Badge tone="warn">
        {down.length > 1
          ? `${down.length} servers are down`
          : `Server ${first.id} ${first.up ? 'has lost its data' : 'is down'}`}
      </Badge>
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
