import type { Problem, Severity } from '../../../api/http/problems.ts';
import { Badge, type Tone } from '../../ui/index.ts';
import { sentence } from '../api/request.ts';
import { Advice } from '../shell/command.tsx';
import { linkTo, type View } from '../shell/route.ts';

export const severities: Readonly<Record<Severity, { readonly title: string; readonly tone: Tone }>> = {
  critical: { title: 'Critical', tone: 'bad' },
  warning: { title: 'Warning', tone: 'warn' },
  notice: { title: 'Notice', tone: 'plain' },
};

/** The view that shows more about a problem, by its code. */
const views: Readonly<Record<string, readonly [View, title: string]>> = {
  'disk-low': ['storage', 'Show storage'],
  'backup-pins-space': ['storage', 'Show storage'],
  'disk-unwritable': ['storage', 'Show storage'],
  'cache-limited-by-disk': ['storage', 'Show storage'],
  'cluster-full': ['storage', 'Show storage'],
  'quota-nearly-used': ['quotas', 'Show quotas'],
  'requests-refused': ['load', 'Show refused clients'],
};

function DetailsLink({ problem: { code, servers } }: { readonly problem: Problem }) {
  const [view, title] = views[code] ?? [];
  if (view !== undefined) return <a href={linkTo(view)}>{title}</a>;
  const [server] = servers;
  return server === undefined ? null : (
    <a href={linkTo('cluster', { server: String(server) })}>Show server {server}</a>
  );
}

/** The problems that the server has found, each with its next step, as in `kvraft status`. */
export const Problems = ({ problems }: { readonly problems: readonly Problem[] }) =>
  problems.length === 0 ? null : (
    <ul class="problems" aria-label="Problems">
      {problems.map((problem, at) => (
        <li key={`${problem.code} ${at}`}>
          <Badge tone={severities[problem.severity].tone}>{severities[problem.severity].title}</Badge>
          <div>
            <strong>{sentence(problem.summary)}</strong>
            <p class="quiet">
              <Advice text={problem.nextStep} /> <DetailsLink problem={problem} />
            </p>
          </div>
        </li>
      ))}
    </ul>
  );
