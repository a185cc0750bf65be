import { spanText } from '../../ui/figures.ts';

/** A part of the time of a request, as `kvraft slow-requests` names it. */
export interface Step {
  readonly name: string;
  /** Where; absent: at the server that was asked. */
  readonly server?: number;
  readonly fromMs: number;
  /** Null: it had not ended when somebody looked last. */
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
  quorum: ['Majority', 'whole'],
  execution: ['Execution', 'work'],
  reply: ['Reply', 'work'],
};

export const kindTexts: Readonly<Record<Kind, string>> = {
  disk: 'disk',
  way: 'network',
  wait: 'waiting',
  work: 'execution',
  whole: 'in all',
};

interface Line {
  /** Null: what one server did stands in one line. */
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

/** Where the time of one request went: a line for each part, and for each server. */
export function Waterfall({
  steps: all,
  totalMs,
}: {
  readonly steps: readonly Step[];
  readonly totalMs: number;
}) {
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
  if (last === undefined || last.toMs === null) return 'no answer yet';
  const whole = spanText(last.toMs - (own[0]?.fromMs ?? 0));
  const disk = own.length > 1 ? own.find(({ name }) => name === 'sync') : undefined;
  return disk === undefined || disk.toMs === null
    ? whole
    : `${whole}, disk ${spanText(disk.toMs - disk.fromMs)}`;
}
