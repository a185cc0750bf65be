import { useState } from 'preact/hooks';
import type { SlowSubject } from '../../../api/http/top.ts';
import type { MissingServer } from '../../../api/http/usage.ts';
import { clockText, countText, spanText } from '../../ui/figures.ts';
import { Icon, Table, type Column } from '../../ui/index.ts';
import { sentence } from '../api/request.ts';
import { useReport } from '../api/use-report.ts';
import { InTerminal } from '../shell/command.tsx';
import { LabLink } from '../shell/lab-link.tsx';
import { SilentServers } from '../shell/silent-servers.tsx';
import { barColumn, Client, clientText, Fault, keyColumn, Operation } from './parts.tsx';
import './slow.css';
import { Waterfall, type Step } from './waterfall.tsx';

interface SlowRequest extends SlowSubject {
  /** In milliseconds since the Unix epoch. */
  readonly at: number;
  /** The server that received the request. */
  readonly server: number;
  readonly kind: 'write' | 'read';
  /** The number of operations in the batch. */
  readonly operations?: number;
  readonly totalMs: number;
  readonly steps: readonly Step[];
  /** A description of what took most of the time. */
  readonly cause: string;
}

interface ResponseBody {
  readonly requests: readonly SlowRequest[];
  readonly silent: readonly MissingServer[];
}

const POLL_INTERVAL_MS = 10_000;

const idOf = ({ at, server, key, totalMs }: SlowRequest): string => `${at} ${server} ${key} ${totalMs}`;

const operationOf = ({ kind, operation = kind }: SlowRequest): string => operation;

/** The slowest recent requests, each with a breakdown of its latency. */
export function SlowView() {
  const { data, fault } = useReport<ResponseBody>('v1/cluster/slow', { everyMs: POLL_INTERVAL_MS });
  const [open, setOpen] = useState<string | null>(null);
  const requests = data?.requests ?? [];
  const toggle: Column<SlowRequest> = {
    title: 'Command',
    sortBy: operationOf,
    cell: (request) => (
      <button
        type="button"
        class="request-toggle"
        aria-expanded={idOf(request) === open}
        onClick={() => setOpen(idOf(request) === open ? null : idOf(request))}
      >
        <Icon name="next" size={12} />
        <span>
          <Operation name={operationOf(request)} script={request.script} />
          {(request.operations ?? 1) > 1 && (
            <span class="second-line">and {countText((request.operations ?? 1) - 1)} more</span>
          )}
        </span>
      </button>
    ),
  };
  const duration = barColumn(
    { title: 'Duration', valueOf: ({ totalMs }) => totalMs, textOf: spanText },
    requests,
  );
  return (
    <div class="diagnosis slow">
      <div class="section-head">
        <div class="grow">
          <h1>Slow requests</h1>
          <p class="quiet">
            The slowest requests of the last ten minutes, with some typical ones for comparison. Select a
            command for its timeline. <LabLink scene="write">See how a write is committed</LabLink>
          </p>
        </div>
        <InTerminal command="kvraft slow-requests" />
      </div>
      <SilentServers silent={data?.silent ?? []} what="Its requests are" />
      <Fault fault={fault} />
      <Table
        label="Slow requests"
        columns={[toggle, keyColumn, duration, ...laterColumns]}
        rows={requests}
        keyOf={idOf}
        sortedBy="Duration"
        current={open}
        details={(request) => <Details request={request} />}
        empty={data === null && fault === null ? 'Loading …' : 'No recent requests.'}
      />
    </div>
  );
}

const laterColumns: readonly Column<SlowRequest>[] = [
  {
    title: 'Execution',
    isNumber: true,
    isMinor: true,
    sortBy: ({ executionMs = -1 }) => executionMs,
    cell: ({ executionMs }) => (executionMs === undefined ? '–' : spanText(executionMs)),
  },
  {
    title: 'Cause',
    isMinor: true,
    sortBy: ({ cause }) => cause,
    cell: ({ cause }) => <span class="second-line">{cause}</span>,
  },
  {
    title: 'User',
    isMinor: true,
    sortBy: ({ client }) => client?.user ?? '',
    cell: ({ client }) => (client?.user ? <bdi>{client.user}</bdi> : '–'),
  },
  {
    title: 'Client',
    isMinor: true,
    sortBy: ({ client = {} }) => clientText(client),
    cell: ({ client = {} }) => <Client client={client} />,
  },
  { title: 'Time', isNumber: true, isMinor: true, sortBy: ({ at }) => at, cell: ({ at }) => clockText(at) },
];

function Details({ request }: { readonly request: SlowRequest }) {
  const { steps, totalMs, cause, server, at, client, script } = request;
  return (
    <div class="request-details">
      {/* Narrow screens have no column for the client. */}
      {client !== undefined && (
        <p class="request-client">
          <Client client={client} withUser />
        </p>
      )}
      <p>
        {sentence(cause)}{' '}
        <span class="quiet">
          Received by server {server} at {clockText(at)}.
        </span>
      </p>
      {script !== undefined && (
        <p class="quiet">
          The script has the SHA-1 <code>{script}</code>.
        </p>
      )}
      <Waterfall steps={steps} totalMs={totalMs} />
    </div>
  );
}
