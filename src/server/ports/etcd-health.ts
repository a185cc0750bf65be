import type { Alarm } from '../../api/access-change.ts';
import { COMMIT_STALLED } from '../../replication/replica/fitness/health.ts';
import { alarmsOf } from '../protocols/etcd/answers/alarms.ts';
import type { GatewayPage } from '../protocols/etcd/gateway/gateway.ts';
import { answerJson, answerText } from '../protocols/etcd/gateway/http-reply.ts';
import type { ListenerContext } from './listener-context.ts';
import { ReadProbe } from './read-probe.ts';

/** Calls `done` with the reason why the server is unhealthy, or with an empty string if it is healthy. */
type Check = (done: (reason: string) => void) => void;
type Checks = Readonly<Record<string, Check>>;

/** etcd's health endpoints, by path. None requires a login. */
export function etcdHealthPages({
  replicator,
  clock,
  service,
  status,
}: Pick<ListenerContext, 'replicator' | 'clock' | 'service' | 'status'>): [string, GatewayPage][] {
  /** A quarantined server closes its etcd ports, so one that responds can read its own state. */
  const responds: Check = (done) => done('');
  const hasSpace: Check = (done) => done(status().refusal === '' ? '' : 'ALARM NOSPACE');
  /** The space reserve does not count: all servers would fail at once, although clients need them to delete data. */
  const without =
    (type: Alarm['type'], reason = `ALARM ${type}`): Check =>
    (done) =>
      done(
        alarmsOf({ ...status(), refusesNewData: false }).some((alarm) => alarm.type === type) ? reason : '',
      );
  const alarms = { NOSPACE: without('NOSPACE'), CORRUPT: without('CORRUPT') };
  const isVoter: Check = (done) => {
    const { id, learners } = status();
    done(learners.includes(id) ? 'not supported for learner' : '');
  };
  const probe = new ReadProbe({ replicator, clock, service });
  const reads: Check = (done) => {
    const server = status();
    if (server.leaderId === null) return done('RAFT NO LEADER');
    if (server.health.isCommitStalled) return done(COMMIT_STALLED);
    probe.check((error) => done(error === null ? '' : `QGET ERROR:${status().waiting || error.message}`));
  };
  const health: GatewayPage = {
    needsName: false,
    answer(reply, query) {
      const checks = query.get('serializable') === 'true' ? alarms : { ...alarms, reads };
      runChecks(checks, query, (results) => {
        const reason = results.find(([, each]) => each !== '')?.[1] ?? '';
        answerJson(reply, reason === '' ? 200 : 503, { health: String(reason === ''), reason });
      });
    },
  };
  const live = { serializable_read: responds };
  const ready = {
    data_corruption: without('CORRUPT', 'alarm activated: CORRUPT'),
    serializable_read: responds,
    linearizable_read: reads,
  };
  return [
    ['/health', health],
    ['/livez', pageOf(live)],
    ...singlePages('/livez', live),
    // Unlike in etcd, a learner is ready, because it serves all requests, and a server with a full disk is not.
    ['/readyz', pageOf({ ...ready, NOSPACE: hasSpace })],
    ...singlePages('/readyz', { ...ready, non_learner: isVoter }),
  ];
}

const singlePages = (root: string, checks: Checks): [string, GatewayPage][] =>
  Object.entries(checks).map(([name, check]) => [`${root}/${name}`, pageOf({ [name]: check })]);

/** Lists the result of each check if one fails, or with `?verbose`. */
const pageOf = (checks: Checks): GatewayPage => ({
  needsName: false,
  answer: (reply, query) =>
    runChecks(checks, query, (results) => {
      const lines = results.map(([name, reason]) =>
        reason === '' ? `[+]${name} ok\n` : `[-]${name} failed: ${reason}\n`,
      );
      if (results.some(([, reason]) => reason !== '')) answerText(reply, 503, lines.join(''));
      else answerText(reply, 200, `${query.has('verbose') ? lines.join('') : ''}ok\n`);
    }),
});

/** Runs the checks in order, except those named by `?exclude=`. */
function runChecks(
  checks: Checks,
  query: URLSearchParams,
  done: (results: [name: string, reason: string][]) => void,
): void {
  const due = Object.entries(checks).filter(([name]) => !query.getAll('exclude').includes(name));
  const results: [string, string][] = [];
  const next = (): void => {
    const [name, check] = due[results.length] ?? [];
    if (name === undefined || check === undefined) return done(results);
    check((reason) => {
      results.push([name, reason]);
      next();
    });
  };
  next();
}
