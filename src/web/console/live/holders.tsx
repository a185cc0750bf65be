import { signal, type Signal } from '@preact/signals';
import type { ComponentChild } from 'preact';
import { useEffect, useMemo } from 'preact/hooks';
import type { Holder, HoldingPage, HoldingRow, KindOfHolding } from '../../../api/http/holders.ts';
import type { MissingServer } from '../../../api/http/usage.ts';
import { Button, Notice, Table, type Column } from '../../ui/index.ts';
import { spanText } from '../../ui/figures.ts';
import { account } from '../api/account.ts';
import { callJson, ApiError, textOfError } from '../api/request.ts';
import { ServerName } from '../cluster/server-name.tsx';
import { ObservedKey } from '../keys/key-name.tsx';
import { SilentServers } from '../shell/silent-servers.tsx';
import { now, whileVisible } from '../shell/visible.ts';

const POLL_INTERVAL_MS = 5_000;
const PAGE_ROWS = 100;

function whoOf({ holder, address, clientName }: Holder): ComponentChild {
  const origin = [holder, address ?? ''].filter((text) => text !== '').join(' from ');
  return (
    <span class="holder">
      {clientName === null ? (
        origin || '–'
      ) : (
        <>
          {clientName} {origin !== '' && <span class="quiet">({origin})</span>}
        </>
      )}
    </span>
  );
}

const keyLink = (key: string): ComponentChild => <ObservedKey key={key} name={key} />;

const who: Column<HoldingRow> = { title: 'Held by', cell: whoOf };
const since: Column<HoldingRow> = {
  title: 'Held for',
  isNumber: true,
  isMinor: true,
  cell: ({ since }) => (since === null ? '–' : spanText(Math.max(0, now.value - since))),
};
const left: Column<HoldingRow> = {
  title: 'TTL',
  isNumber: true,
  isMinor: true,
  cell: ({ ttl }) => (ttl === undefined ? '–' : spanText(ttl)),
};
const id: Column<HoldingRow> = { title: 'ID', cell: ({ id }) => id };

const columns: Readonly<Record<KindOfHolding, readonly Column<HoldingRow>[]>> = {
  locks: [
    { title: 'Lock', cell: ({ name = '' }) => keyLink(name) },
    who,
    {
      title: 'Waiters',
      cell: ({ waiting = [] }) => (waiting.length === 0 ? 'none' : waiting.map(whoOf)),
    },
    since,
    left,
  ],
  'redis-locks': [
    { title: 'Key', cell: ({ name = '' }) => keyLink(name) },
    { ...since, title: 'Age' },
    { ...left, isMinor: false },
  ],
  leases: [
    id,
    who,
    {
      title: 'Attached keys',
      cell: ({ keys = [] }) =>
        keys.length === 0 ? 'none' : <span class="key-links">{keys.map(keyLink)}</span>,
    },
    since,
    left,
  ],
  sessions: [id, who, { ...since, isMinor: false }, left],
  clients: [
    { title: 'Client', cell: whoOf },
    { title: 'Protocol', cell: ({ protocol }) => protocol },
    { title: 'Server', cell: ({ server }) => (server === undefined ? '–' : <ServerName id={server} />) },
    { ...since, title: 'Connected for' },
  ],
};

const nothing: Readonly<Record<KindOfHolding, string>> = {
  locks: 'No client holds a lock or leads an election through a lease.',
  'redis-locks': 'No key looks like a lock. A lock with another name may still be held.',
  leases: 'No leases.',
  sessions: 'No sessions.',
  clients: 'No clients are connected.',
};

/** The empty states for users who cannot see everything. */
const nothingOfOwn: Readonly<Record<KindOfHolding, string>> = {
  locks: 'No locks with a lease that you have permission to see.',
  'redis-locks': 'No key that you can read looks like a lock. A lock with another name may still be held.',
  leases: 'You have no leases.',
  sessions: 'You have no sessions.',
  clients: 'You have no connected clients.',
};

class HolderList {
  readonly rows: Signal<readonly HoldingRow[] | null> = signal(null);
  readonly next = signal<string | null>(null);
  readonly silent = signal<readonly MissingServer[]>([]);
  readonly fault = signal<unknown>(null);
  #rowsMin = PAGE_ROWS;
  readonly #what: KindOfHolding;

  constructor(what: KindOfHolding) {
    this.#what = what;
  }

  readonly load = async (signal?: AbortSignal): Promise<void> => {
    try {
      const rows: HoldingRow[] = [];
      const silent = new Map<number, MissingServer>();
      let next: string | null = '';
      while (next !== null && rows.length < this.#rowsMin) {
        const after: string = next === '' ? '' : `&after=${next}`;
        const answer: HoldingPage = await callJson('GET', `v1/cluster/holders?what=${this.#what}${after}`, {
          signal,
        });
        rows.push(...answer.rows);
        for (const one of answer.silent) silent.set(one.server, one);
        next = answer.next;
      }
      this.rows.value = rows;
      this.next.value = next;
      this.silent.value = [...silent.values()];
      this.fault.value = null;
    } catch (error) {
      if (error instanceof ApiError) this.fault.value = error;
      else if (signal?.aborted !== true) throw error;
    }
  };

  more(): void {
    this.#rowsMin += PAGE_ROWS;
    void this.load();
  }
}

/** A table of locks, leases, sessions or clients. */
export function Holders({ what }: { readonly what: KindOfHolding }) {
  const list = useMemo(() => new HolderList(what), [what]);
  useEffect(() => whileVisible(POLL_INTERVAL_MS, list.load), [list]);
  const rows = list.rows.value;
  return (
    <div class="changes">
      {list.fault.value !== null && <Notice tone="bad">{textOfError(list.fault.value)}</Notice>}
      <SilentServers silent={list.silent.value} what="Its clients are" />
      {rows !== null && (
        <Table
          label={what === 'redis-locks' ? 'Possible Redis locks' : what}
          columns={columns[what]}
          rows={rows}
          keyOf={({ name, id, server }) => `${server} ${id} ${name}`}
          empty={account.value?.manages === true ? nothing[what] : nothingOfOwn[what]}
        />
      )}
      {list.next.value !== null && <Button onClick={() => list.more()}>Load more</Button>}
    </div>
  );
}

/** The locks that the cluster knows as such, and the Redis keys that may be locks. */
export const Locks = () => (
  <div class="locks">
    <h2>Locks and elections</h2>
    <p class="quiet">
      Those of the typed client, the command line, HTTP and etcd, which hold them through a lease.
    </p>
    <Holders what="locks" />
    <h2>Possible Redis locks</h2>
    <p class="quiet">
      A Redis lock is an ordinary string with a TTL, so the cluster cannot identify it or its holder. This is
      a guess: up to 100 Redis strings that expire and have “lock” in their name.
    </p>
    <Holders what="redis-locks" />
  </div>
);
