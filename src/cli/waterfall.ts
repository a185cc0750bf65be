import { durationText } from '../replica/traces/cause.ts';
import type { SlowRequest, Step, StepName } from '../replica/traces/slow-request.ts';

const WIDTH = 40;

const titles: Readonly<Record<Exclude<StepName, 'log' | 'send' | 'sync' | 'answer'>, string>> = {
  election: 'no leader',
  queue: 'queue',
  leader: 'leader',
  quorum: 'majority',
  execution: 'execution',
  reply: 'reply',
};

/** One line of the waterfall chart. Each server's steps share a line, with `#` for the disk and `-` for the network. */
interface Line {
  readonly title: string;
  readonly steps: readonly Step[];
}

/** Renders the steps of a request as a text chart with a horizontal time axis. */
export function waterfall({ steps, totalMs }: Pick<SlowRequest, 'steps' | 'totalMs'>): string[] {
  const lines = linesOf(steps);
  const width = Math.max(...lines.map(({ title }) => title.length));
  return lines.map(
    ({ title, steps }) => `${title.padEnd(width)}  ${barOf(steps, totalMs)}  ${timeOf(steps)}`,
  );
}

function linesOf(steps: readonly Step[]): Line[] {
  const lines: Line[] = [];
  const servers = new Set<number | undefined>();
  for (const step of steps) {
    const { name, server } = step;
    if (name !== 'log' && name !== 'send' && name !== 'sync' && name !== 'answer') {
      lines.push({ title: titles[name], steps: [step] });
    } else if (!servers.has(server)) {
      servers.add(server);
      const own = steps.filter((each) => each.server === server && each.name !== 'leader');
      lines.push({ title: `server ${server}`, steps: own });
    }
  }
  return lines;
}

function barOf(steps: readonly Step[], totalMs: number): string {
  const columnOf = (ms: number): number =>
    Math.min(WIDTH, Math.round((ms / Math.max(totalMs, 1e-3)) * WIDTH));
  const cells = Array.from({ length: WIDTH }, () => ' ');
  for (const { name, fromMs, toMs } of steps) {
    const from = Math.min(columnOf(fromMs), WIDTH - 1);
    // Draw at least one cell, so that even the shortest step is visible.
    cells.fill(
      name === 'send' || name === 'answer' ? '-' : '#',
      from,
      Math.max(from + 1, columnOf(toMs ?? totalMs)),
    );
  }
  return cells.join('');
}

function timeOf(steps: readonly Step[]): string {
  const last = steps.at(-1);
  if (last?.toMs == null) return 'no response yet';
  const text = durationText(last.toMs - (steps[0]?.fromMs ?? 0));
  const disk = steps.length > 1 ? steps.find(({ name }) => name === 'sync') : undefined;
  return disk?.toMs == null ? text : `${text} (disk ${durationText(disk.toMs - disk.fromMs)})`;
}
