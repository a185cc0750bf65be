import { useEffect, useState } from 'preact/hooks';
import type { EvictionPolicy } from '../../../api/eviction-policies.ts';
import type { Quota, QuotaLimits, Usage } from '../../../api/http/access.ts';
import { contentsOf, lossUnder, type PrefixContents } from '../../../api/transfer/evictions.ts';
import { parseBytes } from '../../../common/input/parse-bytes.ts';
import { trimWord } from '../../../common/input/words.ts';
import { bytesText, countText } from '../../ui/figures.ts';
import { Badge, Field, Notice, Table, type Column } from '../../ui/index.ts';
import { AccessPage, actionsColumn, manages, Open, titled } from '../access/access-page.tsx';
import { ChangeDialog } from '../access/change-dialog.tsx';
import { Prefix, PrefixInput, prefixOf, type TypedPrefix } from '../access/inputs.tsx';
import { access } from '../api/access.ts';
import { keyStoreOf } from '../api/key-store.ts';
import { sentence } from '../api/request.ts';
import { RedisHint } from '../keys/key-name.tsx';
import { rawOf } from '../keys/key-text.ts';
import './quotas.css';

/** The share of a limit above which usage is highlighted. */
const NEARLY_FULL = 0.9;

interface MeterProps {
  readonly usage: Usage;
  /** The part of the usage that the quota can evict. */
  readonly evictable: number | undefined;
  readonly isCounted: boolean;
  readonly text: (amount: number) => string;
}

function Meter({ usage: { used, max }, evictable = 0, isCounted, text }: MeterProps) {
  const amount = `${isCounted ? '' : 'at least '}${text(used)}`;
  if (max === null) return <>{amount}</>;
  const kept = used - evictable;
  const level = kept >= max ? 'full' : kept >= max * NEARLY_FULL ? 'nearly-full' : 'low';
  return (
    <span class="usage">
      <span>
        {amount} of {text(max)} {level === 'full' && <Badge tone="bad">Full</Badge>}
        {level === 'nearly-full' && <Badge tone="warn">Nearly full</Badge>}
      </span>
      <span class={`meter is-${level}`} aria-hidden="true">
        <span style={{ width: `${used >= max ? 100 : (used / max) * 100}%` }} />
      </span>
    </span>
  );
}

const columns: readonly Column<Quota>[] = [
  { title: 'Prefix', cell: ({ prefix }) => <Prefix prefix={prefix} /> },
  titled({
    title: 'Keys',
    cell: ({ keys, isCounted, eviction }) => (
      <Meter usage={keys} evictable={eviction?.evictable.keys} isCounted={isCounted} text={countText} />
    ),
  }),
  titled({
    title: 'Size',
    cell: ({ bytes, isCounted, eviction }) => (
      <Meter usage={bytes} evictable={eviction?.evictable.bytes} isCounted={isCounted} text={bytesText} />
    ),
  }),
  titled({
    title: 'Rate limit',
    cell: ({ requests }) => (requests === null ? 'none' : `${countText(requests)}/s`),
  }),
  titled({
    title: 'Eviction',
    cell: ({ eviction }) =>
      eviction === undefined ? 'none' : `${eviction.policy}, ${countText(eviction.evicted)} evicted`,
  }),
  titled({ title: 'History', cell: ({ history }) => (history === false ? 'off' : 'on') }),
];

const actions = actionsColumn<Quota>((quota) => (
  <>
    <Open kind="quiet" label="Edit" opens={<QuotaDialog quota={quota} />} />
    <Open kind="quiet" icon="delete" label="Delete" text={null} opens={<DeleteDialog quota={quota} />} />
  </>
));

/** The quotas and their usage. */
export const QuotasView = () => (
  <AccessPage
    title="Quotas"
    restriction="You are not an administrator, so you see only the quotas on keys that you can read, and cannot change them."
  >
    {({ quotas, isOn }) => (
      <>
        <div class="admin-row">
          <p class="quiet">
            A quota limits the keys under a prefix, their size, and the requests that each server accepts for
            them. {!isOn && 'Authentication is disabled, so every client can change quotas.'}
          </p>
          {manages() && (
            <Open kind="primary" icon="add" label="New quota" opens={<QuotaDialog quota={null} />} />
          )}
        </div>
        <Table
          label="Quotas"
          columns={manages() ? [...columns, actions] : columns}
          rows={quotas}
          keyOf={({ prefix }) => prefix}
          empty="No quotas."
        />
        {quotas
          .filter(({ keys }) => keys.used === 0)
          .map(({ prefix }) => (
            <RedisHint key={prefix} prefix={prefix}>
              To limit them, create this quota again with their database.
            </RedisHint>
          ))}
      </>
    )}
  </AccessPage>
);

const parseCount = (text: string): number | null => (/^\d{1,15}$/.test(text) ? Number(text) : null);

const limitFields = [
  { name: 'keys', label: 'Maximum number of keys', form: 'a whole number', parse: parseCount },
  {
    name: 'bytes',
    label: 'Maximum size of keys and values',
    form: 'a size, such as 500MB or 1GiB',
    parse: parseBytes,
  },
  {
    name: 'requests',
    label: 'Maximum requests per second on each server',
    form: 'a whole number',
    parse: parseCount,
  },
] as const;

const policies: Readonly<Record<EvictionPolicy, string>> = {
  'allkeys-lru': 'Evict the least recently used keys',
  'allkeys-lfu': 'Evict the least frequently used keys',
  'allkeys-random': 'Evict random keys',
  'volatile-lru': 'Evict the least recently used keys that have a TTL',
  'volatile-lfu': 'Evict the least frequently used keys that have a TTL',
  'volatile-random': 'Evict random keys that have a TTL',
  'volatile-ttl': 'Evict the keys that expire first',
};

const units = [
  ['TiB', 2 ** 40],
  ['TB', 1e12],
  ['GiB', 2 ** 30],
  ['GB', 1e9],
  ['MiB', 2 ** 20],
  ['MB', 1e6],
  ['KiB', 2 ** 10],
  ['kB', 1e3],
] as const;

/** Formats a size without rounding, so that saving the form does not change it. */
function exactSize(bytes: number): string {
  const [name, size] = units.find(([, size]) => bytes >= size && bytes % size === 0) ?? ['', 1];
  return `${bytes / size}${name}`;
}

/** The pause in typing after which a prefix is counted. */
const TYPING_MS = 300;

/** What a prefix holds: undefined while that is being found out or without a prefix, and null if it cannot be read. */
function useContents(prefix: string | null): PrefixContents | null | undefined {
  const [found, setFound] = useState<{ readonly prefix: string; readonly contents: PrefixContents | null }>();
  useEffect(() => {
    if (prefix === null) return;
    const end = new AbortController();
    const timer = setTimeout(() => {
      contentsOf(keyStoreOf(end.signal), rawOf(prefix)).then(
        (contents) => setFound({ prefix, contents }),
        () => end.signal.aborted || setFound({ prefix, contents: null }),
      );
    }, TYPING_MS);
    return () => {
      clearTimeout(timer);
      end.abort();
    };
  }, [prefix]);
  return found?.prefix === prefix ? found.contents : undefined;
}

/** The sentence that the user must accept for a quota that evicts, null if it loses no keys, or undefined until that is known. */
function useLoss(prefix: string | null, limits: QuotaLimits): string | null | undefined {
  const contents = useContents(limits.evict === undefined ? null : prefix);
  if (limits.evict === undefined || prefix === null) return null;
  if (contents === undefined) return undefined;
  const loss = lossUnder(contents, limits);
  return loss && sentence(loss);
}

/** Creates a quota if `quota` is null, and edits it otherwise. */
function QuotaDialog({ quota }: { readonly quota: Quota | null }) {
  const [typedPrefix, setPrefix] = useState<TypedPrefix>({ text: '' });
  const [typed, setTyped] = useState({
    keys: String(quota?.keys.max ?? ''),
    bytes: quota?.bytes.max == null ? '' : exactSize(quota.bytes.max),
    requests: String(quota?.requests ?? ''),
  });
  const [evict, setEvict] = useState<EvictionPolicy | ''>(quota?.eviction?.policy ?? '');
  const [history, setHistory] = useState(quota?.history !== false);
  const prefix = quota?.prefix ?? prefixOf(typedPrefix);
  const isTaken =
    quota === null &&
    typedPrefix.text !== '' &&
    access.value?.quotas.some((other) => other.prefix === prefix) === true;
  const parsed = limitFields.flatMap(({ name, parse }) => {
    const text = trimWord(typed[name]);
    return text === '' ? [] : [[name, parse(text)] as const];
  });
  const invalid = parsed.filter(([, limit]) => limit === null).map(([name]) => name);
  const limits: QuotaLimits = Object.fromEntries(parsed.filter(([, limit]) => limit !== null));
  const isIncomplete =
    evict === '' ? parsed.length === 0 && history : (limits.keys ?? limits.bytes) === undefined;
  const loss = useLoss(quota === null && typedPrefix.text === '' ? null : prefix, {
    ...limits,
    ...(evict !== '' && { evict }),
  });
  const isExceeded =
    quota !== null &&
    (quota.keys.used > (limits.keys ?? Infinity) || quota.bytes.used > (limits.bytes ?? Infinity));
  return (
    <ChangeDialog
      title={quota === null ? 'New quota' : 'Edit quota'}
      verb={quota === null ? 'Create quota' : 'Save'}
      change={
        isTaken || isIncomplete || invalid.length > 0 || loss === undefined
          ? null
          : {
              op: 'set-quota',
              prefix,
              ...limits,
              ...(evict !== '' && { evict }),
              ...((!history || quota?.history === false) && { history }),
            }
      }
      loss={loss ?? null}
      done={quota === null ? 'Quota created.' : 'Quota saved.'}
    >
      {quota === null ? (
        <div class="field">
          <span class="field-label">Applies to</span>
          <PrefixInput value={typedPrefix} onChange={setPrefix} />
          {isTaken && <p class="field-fault">This prefix already has a quota.</p>}
        </div>
      ) : (
        <p>
          <Prefix prefix={prefix} />
        </p>
      )}
      {limitFields.map(({ name, label, form }) => (
        <Field
          key={name}
          label={label}
          placeholder="no limit"
          hint={name === 'bytes' ? 'Such as 500MB or 1GiB.' : undefined}
          fault={invalid.includes(name) ? `Enter ${form}.` : undefined}
          value={typed[name]}
          onInput={({ currentTarget }) => setTyped({ ...typed, [name]: currentTarget.value })}
        />
      ))}
      <label class="field">
        <span class="field-label">At the limit</span>
        <select
          class="input"
          value={evict}
          onChange={({ currentTarget }) => setEvict(currentTarget.value as EvictionPolicy | '')}
        >
          <option value="">Refuse writes</option>
          {Object.entries(policies).map(([policy, title]) => (
            <option key={policy} value={policy}>
              {title}
            </option>
          ))}
        </select>
      </label>
      <label class="field">
        <span class="field-label">History</span>
        <select
          class="input"
          value={history ? 'on' : 'off'}
          onChange={({ currentTarget }) => setHistory(currentTarget.value === 'on')}
        >
          <option value="on">On: old values can be read</option>
          <option value="off">Off: old values cannot be read</option>
        </select>
      </label>
      {history && quota?.history === false && <HistoryReturns />}
      {evict !== '' ? (
        <p class="quiet">
          Set a number of keys or a size. Keys beyond it are deleted, including existing ones.
        </p>
      ) : isExceeded ? (
        <Notice tone="warn">
          The usage already exceeds this limit. Existing keys are kept, but writes that add data will fail.
        </Notice>
      ) : (
        <p class="quiet">
          Set at least one limit, or turn the history off. Existing keys are kept, even if they exceed a
          limit.
        </p>
      )}
    </ChangeDialog>
  );
}

const HistoryReturns = () => (
  <Notice tone="warn">
    This turns the history on again, so values that were deleted earlier can be read. To discard them first,
    run <code>kvraft compact</code>.
  </Notice>
);

const DeleteDialog = ({ quota: { prefix, history } }: { readonly quota: Quota }) => (
  <ChangeDialog
    title="Delete this quota?"
    verb="Delete quota"
    isDestructive
    change={{ op: 'remove-quota', prefix }}
    done="Quota deleted."
  >
    <p>
      The limits on <Prefix prefix={prefix} /> will no longer apply. No keys are deleted.
    </p>
    {history === false && <HistoryReturns />}
  </ChangeDialog>
);
