import { signal, type Signal } from '@preact/signals';
import type { ComponentChild } from 'preact';
import { useEffect, useMemo } from 'preact/hooks';
import { Button, Notice, Table, type Column } from '../../ui/index.ts';
import { spanText } from '../../ui/figures.ts';
import { account } from '../api/account.ts';
import { askJson, Refusal, textOfError } from '../api/ask.ts';
import { ServerName } from '../cluster/server-name.tsx';
import { textOfKey } from '../keys/key-text.ts';
import { linkTo } from '../shell/address.ts';
import { SilentServers, type Silent } from '../shell/silent-servers.tsx';
import { now, whileVisible } from '../shell/visible.ts';

export type HolderKind = 'locks' | 'leases' | 'sessions' | 'clients';

/** Who holds something, or waits for it, as far as the reader may know. */
interface Holder {
  /** The name of a user; empty where there are none. */
  readonly holder: string;
  readonly address: string | null;
  /** In milliseconds since 1970; null: longer ago than the server remembers. */
  readonly since: number | null;
}

interface Holding extends Holder {
  /** A key, escaped. */
  readonly name?: string;
  readonly id?: number;
  /** Milliseconds. */
  readonly ttl?: number;
  readonly keys?: readonly string[];
  readonly waiting?: readonly Holder[];
  readonly server?: number;
  readonly protocol?: string;
}

interface Answer {
  readonly rows: readonly Holding[];
  readonly next: string | null;
  readonly silent: readonly Silent[];
}

const ASKED_EVERY_MS = 5_000;
const PAGE_ROWS = 100;

const whoOf = ({ holder, address }: Holder): string =>
  [holder, address ?? ''].filter((text) => text !== '').join(' from ') || '–';

const keyLink = (key: string): ComponentChild => (
  <a key={key} class="mono change-key" href={linkTo('keys', { key })}>
    {textOfKey(key)}
  </a>
);

const who: Column<Holding> = { title: 'Held by', cell: whoOf };
const since: Column<Holding> = {
  title: 'Held for',
  isNumber: true,
  cell: ({ since }) => (since === null ? '–' : spanText(Math.max(0, now.value - since))),
};
const left: Column<Holding> = {
  title: 'Time left',
  isNumber: true,
  isMinor: true,
  cell: ({ ttl }) => (ttl === undefined ? '–' : spanText(ttl)),
};
const id: Column<Holding> = { title: 'Number', cell: ({ id }) => id };

const columns: Readonly<Record<HolderKind, readonly Column<Holding>[]>> = {
  locks: [
    { title: 'Lock', cell: ({ name = '' }) => keyLink(name) },
    who,
    {
      title: 'Waiting',
      cell: ({ waiting = [] }) => (waiting.length === 0 ? 'nobody' : waiting.map(whoOf).join(', ')),
    },
    since,
    left,
  ],
  leases: [
    id,
    who,
    {
      title: 'Keys that go with it',
      cell: ({ keys = [] }) =>
        keys.length === 0 ? 'none' : <span class="key-links">{keys.map(keyLink)}</span>,
    },
    since,
    left,
  ],
  sessions: [id, who, since, left],
  clients: [
    { title: 'Client', cell: whoOf },
    { title: 'Speaks', cell: ({ protocol }) => protocol },
    { title: 'With', cell: ({ server }) => (server === undefined ? '–' : <ServerName id={server} />) },
    { ...since, title: 'Connected for' },
  ],
};

const nothing: Readonly<Record<HolderKind, string>> = {
  locks: 'Nobody holds a lock, and nobody is elected.',
  leases: 'There are no leases.',
  sessions: 'There are no sessions.',
  clients: 'No client is connected.',
};

/** Others may hold what the reader is not shown. */
const nothingOfOwn: Readonly<Record<HolderKind, string>> = {
  locks: 'Nobody holds a lock that you may see.',
  leases: 'You hold no lease.',
  sessions: 'You have no session.',
  clients: 'No client of yours is connected.',
};

class HolderList {
  readonly rows: Signal<readonly Holding[] | null> = signal(null);
  readonly next = signal<string | null>(null);
  readonly silent = signal<readonly Silent[]>([]);
  readonly fault = signal<unknown>(null);
  #rowsMin = PAGE_ROWS;
  readonly #what: HolderKind;

  constructor(what: HolderKind) {
    this.#what = what;
  }

  readonly load = async (signal?: AbortSignal): Promise<void> => {
    try {
      const rows: Holding[] = [];
      const silent = new Map<number, Silent>();
      let next: string | null = '';
      while (next !== null && rows.length < this.#rowsMin) {
        const after: string = next === '' ? '' : `&after=${next}`;
        const answer: Answer = await askJson('GET', `v1/cluster/holders?what=${this.#what}${after}`, {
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
      if (error instanceof Refusal) this.fault.value = error;
      else if (signal?.aborted !== true) throw error;
    }
  };

  more(): void {
    this.#rowsMin += PAGE_ROWS;
    void this.load();
  }
}

/** Who holds what, since when. */
export function Holders({ what }: { readonly what: HolderKind }) {
  const list = useMemo(() => new HolderList(what), [what]);
  useEffect(() => whileVisible(ASKED_EVERY_MS, list.load), [list]);
  const rows = list.rows.value;
  return (
    <div class="changes">
      {list.fault.value !== null && <Notice tone="bad">{textOfError(list.fault.value)}</Notice>}
      <SilentServers silent={list.silent.value} what="Who its clients are is" />
      {rows !== null && (
        <Table
          label={what}
          columns={columns[what]}
          rows={rows}
          keyOf={({ name, id, server }) => `${server} ${id} ${name}`}
          empty={account.value?.manages === true ? nothing[what] : nothingOfOwn[what]}
        />
      )}
      {list.next.value !== null && <Button onClick={() => list.more()}>More</Button>}
    </div>
  );
}
