import { spanText } from '../../ui/figures.ts';

/** One phase of a request, as named by `kvraft slow-requests`. */
export interface Step {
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
export function Waterfall({
  steps: all,
  totalMs,
}: {
  readonly steps: readonly Step[];
  readonly totalMs: number;
}) {
  const share = (ms: number): string => `${(Math.min(ms, totalMs) / Math.max(totalMs, 1e-3)) * 100}%`;
  return (
    <>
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
      <p class="legend quiet">
        {Object.entries(kindTexts).map(([kind, text]) => (
          <span key={kind}>
            <span class={`bar is-${kind}`} /> {text}
          </span>
        ))}
      </p>
    </>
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
