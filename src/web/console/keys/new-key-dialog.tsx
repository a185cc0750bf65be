import { useState } from 'preact/hooks';
import { Button, Dialog, Field, Notice, toast } from '../../ui/index.ts';
import { ApiError, textOfError } from '../api/request.ts';
import { writeValue } from '../api/keys.ts';
import { can } from '../api/permissions.ts';
import { goTo, route } from '../shell/route.ts';
import { useUnsaved } from '../shell/unsaved.ts';
import { TextArea, useJsonCheck } from '../value/value-input.tsx';
import { ownChanges } from './own-changes.ts';
import { DatabaseSelect } from './key-name.tsx';
import { keyOfText } from './key-text.ts';
import { labelOfKey, namedOf, nameOfKey, prefixOfDatabase } from './redis-names.ts';

export interface KeysDialogProps {
  /** The prefix of the keys currently listed. */
  readonly prefix: string;
  readonly onClose: () => void;
}

export function NewKeyDialog({ prefix, onClose }: KeysDialogProps) {
  const [name, setName] = useState(nameOfKey(prefix));
  const [database, setDatabase] = useState(namedOf(prefix).database);
  const [ttl, setTtl] = useState('');
  const [value, setValue] = useState('');
  const [fault, setFault] = useState<unknown>(null);
  const [isBusy, setBusy] = useState(false);
  const confirmClose = useUnsaved(value !== '');
  const json = useJsonCheck('', value);
  const close = (): void => confirmClose(onClose);
  const key = prefixOfDatabase(database) + keyOfText(name);
  const isAllowed = name === '' || can('write', key);
  const create = async (): Promise<void> => {
    setBusy(true);
    try {
      await writeValue(key, value, { version: null, ttl: ttl === '' ? null : ttl });
      toast(`Created ${labelOfKey(key)}.`);
      ownChanges.value++;
      goTo('keys', { ...route.value.fields, key });
      onClose();
    } catch (error) {
      setFault(error);
      setBusy(false);
    }
  };
  const exists = fault instanceof ApiError && fault.status === 412;
  return (
    <>
      <Dialog
        title="New key"
        onClose={close}
        onSubmit={() => isAllowed && json.confirm(() => void create())}
        actions={
          <>
            <Button onClick={close}>Cancel</Button>
            <Button kind="primary" type="submit" disabled={!isAllowed} isBusy={isBusy}>
              Create
            </Button>
          </>
        }
      >
        <DatabaseSelect database={database} onChange={setDatabase} />
        <Field
          label="Key"
          required
          autofocus
          class="mono"
          value={name}
          onInput={({ currentTarget }) => setName(currentTarget.value)}
          fault={
            exists
              ? 'This key already exists.'
              : isAllowed
                ? undefined
                : 'You do not have permission to write this key.'
          }
        />
        <div class="field">
          <label class="field-label" for="new-value">
            Value
          </label>
          <TextArea id="new-value" rows={6} text={value} onText={setValue} />
          {json.message}
        </div>
        <Field
          label="Time to live"
          placeholder="no expiry"
          hint="Seconds, or a duration such as 10m, 2h or 7d."
          value={ttl}
          onInput={({ currentTarget }) => setTtl(currentTarget.value)}
        />
        {fault !== null && !exists && <Notice tone="bad">{textOfError(fault)}</Notice>}
      </Dialog>
      {json.dialog}
    </>
  );
}
