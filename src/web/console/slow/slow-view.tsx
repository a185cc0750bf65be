import { signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { clockText, countText, spanText } from '../../ui/figures.ts';
import { Notice } from '../../ui/index.ts';
import { callJson, ApiError, textOfError } from '../api/request.ts';
import { textOfKey } from '../keys/key-text.ts';
import { LabLink } from '../shell/lab-link.tsx';
import { SilentServers, type Silent } from '../shell/silent-servers.tsx';
import { whileVisible } from '../shell/visible.ts';
import './slow.css';

interface SlowRequest {
  /** In milliseconds since the Unix epoch. */
  readonly at: number;
  /** The server that received the request. */
  readonly server: number;
  readonly kind: 'write' | 'read';
  readonly operation?: string;
  readonly key?: string;
  /** The number of operations in the batch. */
  readonly operations?: number;
  /** Present if the client has a name that the user is allowed to see. */
  readonly client?: { readonly name: string };
  readonly totalMs: number;
  readonly steps: readonly Step[];
  /** A description of what took most of the time. */
  readonly cause: string;
}

interface ResponseBody {
  readonly requests: readonly SlowRequest[];
  readonly silent: readonly Silent[];
}

const POLL_INTERVAL_MS = 10_000;

const requests = signal<readonly SlowRequest[] | null>(null);
const silent = signal<readonly Silent[]>([]);
const fault = signal<unknown>(null);

async function load(signal: AbortSignal): Promise<void> {
  try {
    const answer = await callJson<ResponseBody>('GET', 'v1/cluster/slow', { signal });
    requests.value = answer.requests;
    silent.value = answer.silent;
    fault.value = null;
  } catch (error) {
    if (error instanceof ApiError) fault.value = error;
    else if (!signal.aborted) throw error;
  }
}

/** A latency breakdown of the slowest recent requests. */
export function SlowView() {
  useEffect(() => whileVisible(POLL_INTERVAL_MS, load), []);
  // Another user may log in next.
  useEffect(() => () => (requests.value = null), []);
  const list = requests.value;
  const slowest = list?.[0]?.totalMs ?? 0;
  return (
    <div class="slow">
      <div>
        <h1>Slow requests</h1>
        <p class="quiet">
          The slowest requests of the last ten minutes, with some typical ones for comparison.{' '}
          <LabLink scene="write">See how a write is committed</LabLink>
        </p>
      </div>
      <SilentServers silent={silent.value} what="Its requests are" />
      {fault.value !== null && <Notice tone="bad">{textOfError(fault.value)}</Notice>}
      {list?.length === 0 && <p class="quiet">No recent requests.</p>}
      {list !== null && list.length > 0 && (
        <>
          <p class="legend quiet">
            {Object.entries(kindTexts).map(([kind, text]) => (
              <span key={kind}>
                <span class={`bar is-${kind}`} /> {text}
              </span>
            ))}
          </p>
          <ul class="requests">
            {list.map((request) => (
              <Request
                key={`${request.at} ${request.server} ${request.key}`}
                request={request}
                slowest={slowest}
              />
            ))}
          </ul>
        </>
      )}
    </div>
  );
}

function Request({ request, slowest }: { readonly request: SlowRequest; readonly slowest: number }) {
  const { at, kind, operation = kind, key, operations = 1, totalMs, steps, cause, server, client } = request;
  return (
    <li>
      <details>
        <summary>
          <span class="request-time">{spanText(totalMs)}</span>
          <span class="request-what">
            <span class="mono">
              {operation} {key === undefined ? '' : textOfKey(key)}
            </span>
            {operations > 1 && <span class="quiet"> and {countText(operations - 1)} more</span>}
            {client !== undefined && <span class="quiet"> from {client.name}</span>}
            <span class="request-cause">{cause}</span>
          </span>
          <span class="quiet">{clockText(at)}</span>
          <span class="request-share" aria-hidden="true">
            <span style={{ width: `${(totalMs / Math.max(slowest, 1e-3)) * 100}%` }} />
          </span>
        </summary>
        <Waterfall steps={steps} totalMs={totalMs} />
        <p class="quiet">Received by server {server}.</p>
      </details>
    </li>
  );
}

/** One phase of a request, as named by `kvraft slow-requests`. */
interface Step {
  readonly name: string;
  /** The server on which the phase ran. Absent for the server that received the request. */
  readonly server?: number;
  readonly fromMs: number;
  /** Null if the phase had not finished when the trace was taken. */
  readonly toMs: number | null;
}

type Kind = 'disk' | 'way' | 'wait' | 'work' | 'whole';

const steps: Readonly<Record<string, readonly [title: string, kind: Kind]>> = {
  election: ['No leader', 'wait'],
  queue: ['Queue', 'wait'],
  log: ['', 'disk'],
  send: ['', 'way'],
  sync: ['', 'disk'],
  answer: ['', 'way'],
  leader: ['Leader', 'whole'],
  quorum: ['Quorum', 'whole'],
  execution: ['Execution', 'work'],
  reply: ['Reply', 'work'],
};

const kindTexts: Readonly<Record<Kind, string>> = {
  disk: 'disk',
  way: 'network',
  wait: 'waiting',
  work: 'execution',
  whole: 'total',
};

interface Line {
  /** Null for a line that combines the phases of one server. */
  readonly title: string | null;
  readonly server: number | undefined;
  readonly steps: readonly Step[];
}

function linesOf(all: readonly Step[]): Line[] {
  const lines: Line[] = [];
  for (const step of all) {
    const title = steps[step.name]?.[0] ?? step.name;
    if (title !== '') lines.push({ title, server: undefined, steps: [step] });
    else if (!lines.some((line) => line.title === null && line.server === step.server)) {
      const own = all.filter(({ name, server }) => steps[name]?.[0] === '' && server === step.server);
      lines.push({ title: null, server: step.server, steps: own });
    }
  }
  return lines;
}

/** The timeline of one request, with a line for each phase and each server. */
function Waterfall({ steps: all, totalMs }: { readonly steps: readonly Step[]; readonly totalMs: number }) {
  const share = (ms: number): string => `${(Math.min(ms, totalMs) / Math.max(totalMs, 1e-3)) * 100}%`;
  return (
    <ol class="waterfall">
      {linesOf(all).map(({ title, server, steps: own }) => (
        <li key={`${title} ${server}`}>
          <span class="waterfall-title">{title ?? `Server ${server}`}</span>
          <span class="waterfall-bars" aria-hidden="true">
            {own.map(({ name, fromMs, toMs }) => (
              <span
                key={name}
                class={`bar is-${steps[name]?.[1] ?? 'work'} ${toMs === null ? 'is-open' : ''}`}
                style={{ left: share(fromMs), right: `calc(100% - ${share(toMs ?? totalMs)})` }}
              />
            ))}
          </span>
          <span class="waterfall-time">{timeOf(own)}</span>
        </li>
      ))}
    </ol>
  );
}

function timeOf(own: readonly Step[]): string {
  const last = own.at(-1);
  if (last === undefined || last.toMs === null) return 'no response yet';
  const whole = spanText(last.toMs - (own[0]?.fromMs ?? 0));
  const disk = own.length > 1 ? own.find(({ name }) => name === 'sync') : undefined;
  return disk === undefined || disk.toMs === null
    ? whole
    : `${whole}, disk ${spanText(disk.toMs - disk.fromMs)}`;
}
