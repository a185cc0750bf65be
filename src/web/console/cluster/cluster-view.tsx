import { useState } from 'preact/hooks';
import { Badge, Button, Icon, Table, type Column } from '../../ui/index.ts';
import { bytesText, clockText, countText, spanText } from '../../ui/figures.ts';
import { account } from '../api/account.ts';
import { isReached, sentence } from '../api/request.ts';
import {
  cluster,
  isLeaderless,
  isHealthy,
  type ClusterState,
  type DownServer,
  type ServerState,
} from '../api/cluster.ts';
import { linkTo, route } from '../shell/route.ts';
import { Charts } from './charts.tsx';
import { Expected } from './expected.tsx';
import { MemberDialog, type MemberChange } from './member-dialog.tsx';
import { ServerDetails } from './server-details.tsx';
import { ServerName } from './server-name.tsx';
import './cluster.css';

type Server = ServerState | DownServer;

/** Summarizes the cluster's health in one sentence. */
function summary({ leaderId, servers }: ClusterState): string {
  const up = servers.filter(isHealthy).length;
  const all =
    up === servers.length
      ? `all ${servers.length} servers are up`
      : `${up} of ${servers.length} servers are up`;
  if (servers.length === 1)
    return leaderId === null ? 'The server is not ready yet' : 'Single-server cluster';
  if (leaderId === null) return `No leader, ${all}`;
  return `Server ${leaderId} is the leader, ${all}`;
}

function StateBadge({ server, leaderId }: { readonly server: Server; readonly leaderId: number | null }) {
  if (!server.up) return <Badge tone="bad">Down</Badge>;
  if (server.isEmptied === true) return <Badge tone="bad">Data lost</Badge>;
  if (server.id === leaderId) return <Badge tone="accent">Leader</Badge>;
  if (!server.voters.includes(server.id)) return <Badge>Learner</Badge>;
  if (server.leaderId === null) return <Badge tone="warn">No leader</Badge>;
  return <Badge tone="good">Follower</Badge>;
}

const ofUp =
  (cell: (server: ServerState) => string) =>
  (server: Server): string =>
    server.up ? cell(server) : '–';

const columns = (leaderId: number | null): readonly Column<Server>[] => [
  {
    title: 'Server',
    cell: ({ id }) => (
      <a class="plain-link" href={linkTo('cluster', { server: String(id) })}>
        <ServerName id={id} />
        <Icon name="next" size={12} />
      </a>
    ),
  },
  {
    title: 'State',
    cell: (server) => (
      <>
        <StateBadge server={server} leaderId={leaderId} />
        {server.waiting !== undefined && server.waiting !== '' && (
          <span class="waiting">{server.waiting}</span>
        )}
      </>
    ),
  },
  {
    title: 'Lag (entries)',
    isNumber: true,
    cell: ofUp(({ lag }) => (lag == null ? '–' : countText(lag))),
  },
  {
    title: 'Free disk',
    isNumber: true,
    isMinor: true,
    cell: ofUp(({ diskFreeBytes }) => (diskFreeBytes == null ? '–' : bytesText(diskFreeBytes))),
  },
  { title: 'Memory', isNumber: true, isMinor: true, cell: ofUp(({ rssBytes }) => bytesText(rssBytes)) },
  {
    title: 'Clients',
    isNumber: true,
    isMinor: true,
    cell: ofUp(({ connections }) => countText(connections)),
  },
  { title: 'Uptime', isNumber: true, isMinor: true, cell: ofUp(({ uptimeMs }) => spanText(uptimeMs)) },
  { title: 'Version', isNumber: true, isMinor: true, cell: ofUp(({ program = 'before 0.2.0' }) => program) },
];

export function ClusterView() {
  const state = cluster.value;
  // The dialog's state is kept here, because a removed server disappears before the dialog shows the next steps.
  const [pendingChange, setPendingChange] = useState<MemberChange | null>(null);
  if (state === null) return <p class="quiet">Loading …</p>;
  const { server } = route.value.fields;
  const chosen = state.servers.find(({ id }) => String(id) === server);
  const isOld = !isReached.value;
  return (
    <div class={`cluster ${isOld ? 'is-old' : ''}`}>
      <div class="section-head">
        <div class="grow">
          <h1>
            {isOld && `At ${clockText(state.at)}: `}
            {summary(state)}
          </h1>
          <p class="quiet">
            {isOld
              ? 'This may be out of date. Open another server’s console for the current state.'
              : sentence(state.bears)}
          </p>
        </div>
        {account.value?.manages === true && (
          <Button
            icon="add"
            disabled={isOld || isLeaderless.value}
            onClick={() => setPendingChange({ change: 'add' })}
          >
            Add a server
          </Button>
        )}
      </div>
      <Table
        label="Servers"
        columns={columns(state.leaderId)}
        rows={state.servers}
        keyOf={({ id }) => id}
        current={chosen?.id ?? null}
        empty="No servers."
      />
      <Expected servers={state.expected ?? []} onChangeRequest={setPendingChange} />
      {chosen !== undefined && (
        <ServerDetails server={chosen} leaderId={state.leaderId} onChangeRequest={setPendingChange} />
      )}
      <Charts />
      {pendingChange !== null && <MemberDialog {...pendingChange} onClose={() => setPendingChange(null)} />}
    </div>
  );
}
