import { signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { Notice } from '../../ui/index.ts';
import { clockText, countText, spanText } from '../../ui/figures.ts';
import { callJson, ApiError, textOfError } from '../api/request.ts';
import { textOfKey } from '../keys/key-text.ts';
import { LabLink } from '../shell/lab-link.tsx';
import { SilentServers, type Silent } from '../shell/silent-servers.tsx';
import { whileVisible } from '../shell/visible.ts';
import { kindTexts, Waterfall, type Step } from './waterfall.tsx';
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
  const { at, kind, operation = kind, key, operations = 1, totalMs, steps, cause, server } = request;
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
