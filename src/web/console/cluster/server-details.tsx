import { Button } from '../../ui/index.ts';
import { bytesText, countText } from '../../ui/figures.ts';
import { account } from '../api/account.ts';
import { isLeaderless, isHealthy, endpointsOf, type DownServer, type ServerState } from '../api/cluster.ts';
import { linkTo } from '../shell/route.ts';
import { RebuildHint, StartHint } from '../shell/start-hint.tsx';
import type { MemberChange } from './member-dialog.tsx';
import { ServerName } from './server-name.tsx';

interface ServerDetailsProps {
  readonly server: ServerState | DownServer;
  readonly leaderId: number | null;
  readonly onChangeRequest: (pendingChange: MemberChange) => void;
}

/** The details of one server and the actions available for it. */
export function ServerDetails({ server, leaderId, onChangeRequest }: ServerDetailsProps) {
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
      {server.up && server.isEmptied === true && <RebuildHint id={id} />}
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
          <Button
            disabled={isLeaderless.value}
            onClick={() => onChangeRequest({ change: 'move', server: id })}
          >
            {server.up ? 'Move to another machine' : 'Replace with another machine'}
          </Button>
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
