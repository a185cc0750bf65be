import { useState } from 'preact/hooks';
import type { ClusterState, DownServer, ExpectedServer, ServerState } from '../../../api/http/cluster.ts';
import { bytesText, clockText, countText, spanText } from '../../ui/figures.ts';
import { Badge, Button, Icon, Table, Notice, type Column } from '../../ui/index.ts';
import { account } from '../api/account.ts';
import { cluster, isLeaderless, isHealthy, endpointsOf, problems } from '../api/cluster.ts';
import { isReached, sentence } from '../api/request.ts';
import { InTerminal, ServerText } from '../shell/command.tsx';
import { linkTo, route } from '../shell/route.ts';
import { RebuildHint, StartHint } from '../shell/start-hint.tsx';
import { Charts } from './charts.tsx';
import './cluster.css';
import { MemberDialog, type MemberChange } from './member-dialog.tsx';
import { Problems, severities } from './problems.tsx';
import { ServerName } from './server-name.tsx';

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
  if (server.isEmptied) return <Badge tone="bad">Data lost</Badge>;
  const worst = problems.value.find(
    ({ severity, servers }) => severity !== 'notice' && servers.includes(server.id),
  );
  const tone = worst && severities[worst.severity].tone;
  if (server.id === leaderId) return <Badge tone={tone ?? 'accent'}>Leader</Badge>;
  if (!server.voters.includes(server.id)) return <Badge tone={tone ?? 'plain'}>Learner</Badge>;
  if (server.leaderId === null) return <Badge tone={tone ?? 'warn'}>No leader</Badge>;
  return <Badge tone={tone ?? 'good'}>Follower</Badge>;
}

const ofUp =
  (cell: (server: ServerState) => string) =>
  (server: Server): string =>
    server.up ? cell(server) : '–';

const columns = (leaderId: number | null): readonly Column<Server>[] => [
  {
    title: 'Server',
    cell: ({ id }) => (
      <>
        <a class="plain-link" href={linkTo('cluster', { server: String(id) })}>
          <ServerName id={id} />
          <Icon name="next" size={12} />
        </a>
        <span class="server-host">{endpointsOf(id)?.host}</span>
      </>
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
    title: 'Lag',
    isNumber: true,
    cell: ofUp(({ lagMs }) => (lagMs == null ? '–' : `${(lagMs / 1_000).toFixed(1)} s`)),
  },
  {
    title: 'Lag (entries)',
    isMinor: true,
    isNumber: true,
    cell: ofUp(({ lag }) => (lag == null ? '–' : countText(lag))),
  },
  {
    title: 'Free disk',
    isNumber: true,
    isMinor: true,
    cell: ofUp(({ diskFreeBytes }) => (diskFreeBytes === null ? '–' : bytesText(diskFreeBytes))),
  },
  { title: 'Memory', isNumber: true, isMinor: true, cell: ofUp(({ rssBytes }) => bytesText(rssBytes)) },
  {
    title: 'Clients',
    isNumber: true,
    isMinor: true,
    cell: ofUp(({ connections }) => countText(connections)),
  },
  { title: 'Uptime', isNumber: true, isMinor: true, cell: ofUp(({ uptimeMs }) => spanText(uptimeMs)) },
  { title: 'Version', isNumber: true, isMinor: true, cell: ofUp(({ program }) => program) },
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
        {account.value?.manages === true && account.value.isRedis !== true && (
          <Button
            icon="add"
            disabled={isOld || isLeaderless.value}
            onClick={() => setPendingChange({ change: 'add' })}
          >
            Add a server
          </Button>
        )}
      </div>
      <Problems problems={problems.value} />
      <Table
        label="Servers"
        columns={columns(state.leaderId)}
        rows={state.servers}
        keyOf={({ id }) => id}
        current={chosen?.id ?? null}
        empty="No servers."
      />
      <Expected servers={state.expected} onChangeRequest={setPendingChange} />
      {chosen !== undefined && (
        <ServerDetails server={chosen} leaderId={state.leaderId} onChangeRequest={setPendingChange} />
      )}
      <Charts />
      <InTerminal command="kvraft status" />
      {pendingChange !== null && <MemberDialog {...pendingChange} onClose={() => setPendingChange(null)} />}
    </div>
  );
}

interface ExpectedProps {
  readonly servers: readonly ExpectedServer[];
  readonly onChangeRequest: (pendingChange: MemberChange) => void;
}

/** Lists servers that were added or moved but have not joined yet, with the remaining steps. */
const Expected = ({ servers, onChangeRequest }: ExpectedProps) => (
  <>
    {servers.map(({ id, isMove, remains }) => (
      <Notice key={id}>
        <ServerText text={remains} />
        {!isMove && account.value?.manages === true && (
          <Button
            disabled={isLeaderless.value}
            onClick={() => onChangeRequest({ change: 'remove', server: id })}
          >
            Remove pending server
          </Button>
        )}
      </Notice>
    ))}
  </>
);

interface ServerDetailsProps {
  readonly server: ServerState | DownServer;
  readonly leaderId: number | null;
  readonly onChangeRequest: (pendingChange: MemberChange) => void;
}

/** The details of one server and the actions available for it. */
function ServerDetails({ server, leaderId, onChangeRequest }: ServerDetailsProps) {
  const { id } = server;
  const at = endpointsOf(id);
  const facts: readonly (readonly [string, string])[] = [
    ...(at === null
      ? []
      : ([
          ['Host', at.host],
          [
            'Ports',
            [...at.clients.map((client) => client.replace(':', ' ')), `peer ${at.logPort}`].join(', '),
          ],
        ] as const)),
    ...(server.up
      ? ([
          ['Term', countText(server.term)],
          ['Applied index', countText(server.lastApplied)],
          ['Log size on disk', bytesText(server.walBytesOnDisk)],
          ['Keys', countText(server.keys)],
          ['State hash', server.stateHash],
        ] as const)
      : []),
  ];
  const isLeader = id === leaderId;
  return (
    <section class="server-details" aria-label={`Server ${id}`}>
      <div class="section-head">
        <h2 class="grow">
          <ServerName id={id} />
        </h2>
        <a class="button is-quiet" href={linkTo('cluster')}>
          Close
        </a>
      </div>
      <dl class="fact-grid">
        {facts.map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
      {!server.up && <StartHint ids={[id]} />}
      {server.up && server.isEmptied && <RebuildHint id={id} />}
      {account.value?.manages === true && (
        <div class="server-actions">
          {!isLeader && isHealthy(server) && (
            <Button
              disabled={isLeaderless.value}
              onClick={() => onChangeRequest({ change: 'transfer', server: id })}
            >
              Make leader
            </Button>
          )}
          {account.value.isRedis !== true && (
            <Button
              disabled={isLeaderless.value}
              onClick={() => onChangeRequest({ change: 'move', server: id })}
            >
              {server.up ? 'Move to another machine' : 'Replace with another machine'}
            </Button>
          )}
          <Button
            disabled={isLeaderless.value}
            onClick={() => onChangeRequest({ change: 'remove', server: id })}
          >
            Remove
          </Button>
        </div>
      )}
    </section>
  );
}
