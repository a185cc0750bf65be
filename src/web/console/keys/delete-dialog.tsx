import { useEffect, useState } from 'preact/hooks';
import { Button, Dialog, Field, Notice, toast } from '../../ui/index.ts';
import { counted } from '../../ui/figures.ts';
import { callJson, textOfError } from '../api/request.ts';
import { goTo, route } from '../shell/route.ts';
import { ownChanges } from './own-changes.ts';
import { KeyName } from './key-name.tsx';
import type { KeysDialogProps } from './new-key-dialog.tsx';
import { databaseOption } from './redis-names.ts';
import { UndoPromise, useQuotas } from './undo-promise.tsx';

/** To delete more keys than this, the user must confirm by typing their number. */
const UNCONFIRMED_MAX = 100;

/** A count that has grown by more than this factor is confirmed again. Some growth is allowed, so that a busy prefix can be deleted. */
const GROWTH_MAX = 1.1;

const countKeys = async (prefix: string, signal?: AbortSignal): Promise<number> =>
  (await callJson<{ readonly count: number }>('GET', `v1/keys?prefix=${prefix}&count=true`, { signal }))
    .count;

/** Counts the keys with a prefix, and deletes them after confirmation. */
export function DeleteDialog({ prefix, onClose }: KeysDialogProps) {
  const [count, setCount] = useState<number | null>(null);
  const [typed, setTyped] = useState('');
  const [fault, setFault] = useState<unknown>(null);
  const [isBusy, setBusy] = useState(false);
  const quotas = useQuotas();
  useEffect(() => {
    const end = new AbortController();
    countKeys(prefix, end.signal).then(setCount, (error: unknown) => end.signal.aborted || setFault(error));
    return () => end.abort();
  }, [prefix]);
  const remove = async (): Promise<void> => {
    setBusy(true);
    try {
      const current = await countKeys(prefix);
      if (current > (count ?? 0) * GROWTH_MAX) {
        setCount(current);
        throw new Error('Another client has added keys, so nothing was deleted.');
      }
      const { deleted } = await callJson<{ readonly deleted: number }>('DELETE', `v1/keys?prefix=${prefix}`);
      toast(`${counted(deleted, 'key')} deleted.`);
      ownChanges.value++;
      goTo('keys', { ...route.value.fields, key: undefined });
      onClose();
    } catch (error) {
      setFault(error);
      setBusy(false);
    }
  };
  const isSure =
    count !== null &&
    count > 0 &&
    quotas !== undefined &&
    (count <= UNCONFIRMED_MAX || typed.replaceAll(/\D/g, '') === String(count));
  return (
    <Dialog
      title={prefix === '' ? 'Delete all keys?' : 'Delete all keys with this prefix?'}
      onClose={onClose}
      onSubmit={() => void (isSure && remove())}
      actions={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button kind="danger" type="submit" disabled={!isSure} isBusy={isBusy}>
            {count === null ? 'Delete' : `Delete ${counted(count, 'key')}`}
          </Button>
        </>
      }
    >
      {prefix !== '' && (
        <p>
          <KeyName name={prefix} />
        </p>
      )}
      {count === null && fault === null && <p class="quiet">Counting …</p>}
      {count !== null && (
        <p>{count === 0 ? 'There are no keys to delete.' : `${counted(count, 'key')} will be deleted.`}</p>
      )}
      {count !== null && count > 0 && (
        <UndoPromise quotas={quotas} prefix={prefix}>
          You can restore them with kvraft undo{databaseOption(prefix)} --prefix while they are in the history
          (one hour by default).
        </UndoPromise>
      )}
      {count !== null && count > UNCONFIRMED_MAX && (
        <Field
          label={`Type ${count} to confirm`}
          inputMode="numeric"
          value={typed}
          onInput={({ currentTarget }) => setTyped(currentTarget.value)}
        />
      )}
      {fault !== null && <Notice tone="bad">{textOfError(fault)}</Notice>}
    </Dialog>
  );
}
