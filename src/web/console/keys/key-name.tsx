/** Shows keys under the names that applications use, and lets the user choose a Redis database. */
import type { ComponentChildren } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { databaseNumbers } from '../../../api/collections/commands.ts';
import { withoutSessionId } from '../../../api/session-keys.ts';
import { Badge, Button, Notice } from '../../ui/index.ts';
import { databaseCount, ownState } from '../api/cluster.ts';
import { linkTo } from '../shell/route.ts';
import { escapedOf, rawOf, textOfKey } from './key-text.ts';
import { databasesWithOnly, namedOf, titleOfDatabase } from './redis-names.ts';

export const DatabaseBadge = ({ database }: { readonly database: number | undefined }) =>
  database === undefined ? null : <Badge>db {database}</Badge>;

interface KeyNameProps {
  /** A percent-encoded key or prefix of the store. */
  readonly name: string;
  readonly href?: string;
}

export function KeyName({ name, href }: KeyNameProps) {
  const { key, database } = namedOf(name);
  const text = key === '' ? 'All keys' : textOfKey(key);
  return (
    <span class="key-name">
      {href === undefined ? (
        <span class="mono">{text}</span>
      ) : (
        <a class="mono" href={href}>
          {text}
        </a>
      )}
      {database !== undefined && ' '}
      <DatabaseBadge database={database} />
    </span>
  );
}

/** A key ends with an ellipsis if it was cut, for its length or to hide a session ID. The link then leads to the keys with that prefix. */
export function linkToKey(key: string): string {
  const prefix = key.replace(/\.{3}$/, '');
  return linkTo('keys', { in: prefix, key: prefix === key ? key : undefined });
}

/** Links to a key that the user has not asked for by name. As in MONITOR, a session ID is hidden. */
export function ObservedKey({ name }: { readonly name: string }) {
  const shown = escapedOf(withoutSessionId(rawOf(name)));
  return <KeyName name={shown} href={shown === name ? linkTo('keys', { key: name }) : linkToKey(shown)} />;
}

interface DatabaseSelectProps {
  readonly database: number | undefined;
  /** The title of the choice without a database. */
  readonly none?: string;
  readonly onChange: (database: number | undefined) => void;
}

const hasRedisPort = (): boolean =>
  ownState.value?.places.some(({ at }) => at?.clients.some((port) => port.startsWith('redis:'))) === true;

/** A cluster that does not serve Redis clients needs no such choice. */
export const DatabaseSelect = ({ database, none = 'No database', onChange }: DatabaseSelectProps) =>
  database === undefined && !hasRedisPort() ? null : (
    <select
      class="input database-select"
      aria-label="Redis database"
      value={database ?? ''}
      onChange={({ currentTarget: { value } }) => onChange(value === '' ? undefined : Number(value))}
    >
      <option value="">{none}</option>
      {[...new Set([...databaseNumbers(databaseCount.value), database ?? 0])].map((each) => (
        <option key={each} value={each}>
          {titleOfDatabase(each)}
        </option>
      ))}
    </select>
  );

interface RedisHintProps {
  /** A percent-encoded prefix of the store. */
  readonly prefix: string;
  /** Offers to use the prefix in a database. */
  readonly onChoose?: (database: number) => void;
  readonly children?: ComponentChildren;
}

/** The pause in typing after which a prefix is looked up. */
const TYPING_MS = 300;

/** Warns if a prefix without a database matches nothing, although it is the start of Redis keys. */
export function RedisHint({ prefix, onChoose, children }: RedisHintProps) {
  const [found, setFound] = useState({ prefix, databases: [] as readonly number[] });
  useEffect(() => {
    const end = new AbortController();
    const lookUp = (): void =>
      // If the request fails, there is no hint.
      void databasesWithOnly(prefix, end.signal).then(
        (databases) => setFound({ prefix, databases }),
        () => undefined,
      );
    const timer = setTimeout(lookUp, TYPING_MS);
    return () => {
      clearTimeout(timer);
      end.abort();
    };
  }, [prefix]);
  if (found.prefix !== prefix || found.databases.length === 0) return null;
  return (
    <Notice tone="warn">
      Only Redis keys start with <bdi class="mono">{textOfKey(prefix)}</bdi>, and a prefix without a database
      does not match them. {children}
      {onChoose !== undefined && (
        <div class="hint-actions">
          {found.databases.map((database) => (
            <Button key={database} onClick={() => onChoose(database)}>
              Use {titleOfDatabase(database)}
            </Button>
          ))}
        </div>
      )}
    </Notice>
  );
}
