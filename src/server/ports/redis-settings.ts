/** What a `redis.conf` asks of a running server. `operations/redis-server/` translates the file. */
import type { QuotaLimits } from '../../api/access-change.ts';
import { REDIS_PREFIX } from '../../api/redis/request.ts';
import type { ChosenSettings, SettingName } from '../../api/settings.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { TlsFiles } from '../../common/tls/tls-files.ts';
import type { Tls } from '../../common/tls/tls.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import type { ConfiguredAcl } from '../protocols/redis/acl/configured.ts';
import { maxmemoryChange } from '../protocols/redis/commands/maxmemory.ts';
import { subscriberChanges, type OutputLimits } from '../protocols/redis/commands/output-limits.ts';
import type { Fields } from '../protocols/redis/cluster-view.ts';
import type { OwnRules, Replication } from '../protocols/redis/replication.ts';
import { changeAccess } from '../service/access/own-changes.ts';
import type { SlowLogSettings } from '../service/kv-service.ts';
import type { Service } from '../service/service.ts';

const CHANGE_MS_MAX = 60_000;

export interface RedisSettings {
  /** As in the directive: `*` and `::*` stand for all addresses of a family, and an address after `-` need not exist. */
  readonly bind: readonly string[];
  /** 0 for none. */
  readonly port: number;
  /** The port of the console and the metrics at the same addresses, or 0 for none. */
  readonly httpPort: number;
  /** Whether the server announces its TLS port to the others. */
  readonly usesTls: boolean;
  readonly tls: {
    readonly port: number;
    readonly keys: Tls;
    /** As written, so relative to `directory`. `keys` has those that CONFIG SET has replaced. An empty `ca` means none. */
    readonly files: Required<TlsFiles>;
    readonly directory: string;
    readonly wantsCertificate: boolean;
  } | null;
  /** A keep-alive time of 0 turns the probes off. */
  readonly tcp: { keepAliveMs?: number; backlog?: number };
  /** A mode of 0 leaves the permissions to the umask. */
  readonly socket: { readonly path: string; readonly mode: number } | null;
  readonly acl: ConfiguredAcl & { readonly declared: OwnRules['users'] };
  /** Refuses clients on other machines while the user `default` needs no password. */
  readonly isProtected: boolean;
  /** 0 for no limit. */
  readonly idleSecondsMax: number;
  readonly outputLimits: OutputLimits;
  readonly maxmemory: Pick<QuotaLimits, 'bytes' | 'evict'>;
  /** True if Redis would keep its data only in memory. The history of its keys is then off. */
  readonly isMemoryOnly: boolean;
  /** The normalized classes of keyspace events. */
  readonly events: string;
  readonly slowLog: Partial<SlowLogSettings>;
  readonly trackedKeysMax?: number;
  /** Further replicated settings. The others stay as they are. */
  readonly limits: ChosenSettings;
  /** The directives that only tune Redis, and those that describe the process, for CONFIG GET. */
  readonly tuning: ReadonlyMap<string, string>;
  readonly process: Fields;
  readonly replication: Replication;
  /** The ids of the clusters that this server's has replaced other than by a recovery, as by a load. */
  readonly replacedClusters?: () => readonly string[];
}

export function applyLocalSettings({ tuning, slowLog }: RedisSettings, service: Service): void {
  for (const [name, value] of tuning) service.redis.inertParameters.remember(name, value);
  service.activity.peers.askSlowLogs({ limit: 0, settings: slowLog }, () => undefined);
}

/** Does what CONFIG SET would. It writes only what differs, because a server with a full disk must start. */
export async function applyReplicatedSettings(
  given: RedisSettings,
  service: Service,
  machine: KvStateMachine,
): Promise<void> {
  const {
    maxmemory: { bytes, evict },
    isMemoryOnly,
    events,
    idleSecondsMax,
    outputLimits,
  } = given;
  const deadlineMs = nodeClock.monotonicMs() + CHANGE_MS_MAX;
  const quota = machine.quotas.find(REDIS_PREFIX);
  const { limits = {} } = quota ?? {};
  const hasHistory = !isMemoryOnly;
  const history = hasHistory === (limits.history ?? true) ? limits.history : hasHistory;
  const isCurrent = limits.bytes === bytes && limits.evict === evict && limits.history === history;
  const change = isCurrent ? null : maxmemoryChange(quota, { bytes, evict, history });
  if (change !== null) await changeAccess(service, change, deadlineMs);
  const { redisIdleMsMax, redisTrackedKeysMax } = machine.settings;
  const { trackedKeysMax = redisTrackedKeysMax } = given;
  const isChanged = ([name, value]: [string, number]): boolean =>
    machine.chosenSettings[name as SettingName] !== value;
  const settings = {
    ...Object.fromEntries(Object.entries(given.limits).filter(isChanged)),
    ...(redisIdleMsMax !== 1_000 * idleSecondsMax && { redisIdleMsMax: 1_000 * idleSecondsMax }),
    ...(redisTrackedKeysMax !== trackedKeysMax && { redisTrackedKeysMax: trackedKeysMax }),
    ...subscriberChanges(machine.settings, outputLimits.subscribers),
  };
  if (Object.keys(settings).length > 0)
    await changeAccess(service, { action: 'set-settings', settings }, deadlineMs);
  if (machine.pubsub.events !== events)
    await new Promise<void>((resolve, reject) =>
      service.redis.setEvents(events, deadlineMs, (failure) =>
        failure === null ? resolve() : reject(failure),
      ),
    );
}
