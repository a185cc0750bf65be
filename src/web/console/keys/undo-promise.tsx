import type { ComponentChildren } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Quota } from '../../../api/http/access.ts';
import { historyParts } from '../../../api/transfer/history.ts';
import { Notice } from '../../ui/index.ts';
import { Prefix } from '../access/inputs.tsx';
import { keyStoreOf } from '../api/key-store.ts';
import { escapedOf, rawOf } from './key-text.ts';

/** The quotas with their raw prefixes: undefined while they load, and null if they cannot be read. */
export function useQuotas(): readonly Quota[] | null | undefined {
  const [quotas, setQuotas] = useState<readonly Quota[] | null>();
  useEffect(() => {
    const end = new AbortController();
    keyStoreOf(end.signal)
      .quotas()
      .then(setQuotas, () => setQuotas(null));
    return () => end.abort();
  }, []);
  return quotas;
}

interface UndoPromiseProps {
  readonly quotas: ReturnType<typeof useQuotas>;
  readonly prefix: string;
  /** True if only the key that equals `prefix` is deleted. */
  readonly isKey?: boolean;
  /** How to undo the deletion where there is a history. */
  readonly children: ComponentChildren;
}

/** Says whether a deletion can be undone. */
export function UndoPromise({ quotas, prefix, isKey = false, children }: UndoPromiseProps) {
  if (quotas === undefined) return null;
  if (quotas === null)
    return <Notice tone="warn">This may be permanent: the settings of the history could not be read.</Notice>;
  const raw = rawOf(prefix);
  const applying = quotas.filter(
    (quota) => raw.startsWith(quota.prefix) || (!isKey && quota.prefix.startsWith(raw)),
  );
  const { parts, skipped } = historyParts(applying, raw);
  if (parts.length === 0)
    return <Notice tone="warn">This is permanent, because a quota turns the history off.</Notice>;
  return (
    <>
      <p class="quiet">
        {children}
        {applying.some(({ eviction }) => eviction !== undefined) &&
          ' The history of a cache can be as short as its last 16 MiB of changes.'}
      </p>
      {skipped.length > 0 && (
        <Notice tone="warn">
          This is permanent where a quota turns the history off:{' '}
          {skipped.map((each) => (
            <>
              <Prefix prefix={escapedOf(each)} />{' '}
            </>
          ))}
        </Notice>
      )}
    </>
  );
}
