import { signal } from '@preact/signals';
import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { AccessChange } from '../../../api/http/access.ts';
import { Button, Dialog, Notice, toast } from '../../ui/index.ts';
import { access, changeAccess, readAccess } from '../api/access.ts';
import { textOfError } from '../api/request.ts';
import { Checkbox } from './inputs.tsx';
import { lockoutOf } from './lockout.ts';

/** The open dialog. It is not a child of its table row, which the change can remove. */
export const dialog = signal<VNode | null>(null);

export const closeDialog = (): void => void (dialog.value = null);

interface ChangeDialogProps {
  readonly title: string;
  /** The label of the submit button. */
  readonly verb: string;
  readonly isDestructive?: boolean;
  /** Null while the input is invalid. */
  readonly change: AccessChange | null;
  /** The notification after the change, or a dialog that shows its result. */
  readonly done: string | ((token: string) => VNode);
  /** Replaces `changeAccess` for a change that needs more requests. */
  readonly send?: typeof changeAccess;
  readonly children: ComponentChildren;
}

/** A form that makes one change. If the change would lock the current user out, it requires an extra confirmation. */
export function ChangeDialog(props: ChangeDialogProps) {
  const { title, verb, isDestructive = false, change, done, send = changeAccess, children } = props;
  const [isBusy, setBusy] = useState(false);
  const [fault, setFault] = useState<unknown>(null);
  const [accepted, setAccepted] = useState<string | null>(null);
  const lockout = change === null || access.value === null ? null : lockoutOf(access.value, change);
  const isReady = change !== null && (lockout === null || lockout === accepted);
  const submit = async (): Promise<void> => {
    if (!isReady || isBusy) return;
    const own = dialog.value;
    setBusy(true);
    setFault(null);
    try {
      const { token = '' } = await send(change);
      if (typeof done === 'string') {
        // The next dialog starts from the table. If that were still the old one, saving would undo this change.
        await readAccess();
        toast(done);
        if (dialog.value === own) closeDialog();
        return;
      }
      dialog.value = done(token);
    } catch (error) {
      // The user may have closed the dialog while waiting.
      if (dialog.value !== own) toast(textOfError(error), 'bad');
      setFault(error);
      setBusy(false);
    }
    await readAccess();
  };
  return (
    <Dialog
      title={title}
      onClose={closeDialog}
      onSubmit={() => void submit()}
      actions={
        <>
          <Button onClick={closeDialog}>Cancel</Button>
          <Button
            kind={isDestructive || lockout !== null ? 'danger' : 'primary'}
            type="submit"
            disabled={!isReady}
            isBusy={isBusy}
          >
            {verb}
          </Button>
        </>
      }
    >
      {children}
      {lockout !== null && (
        <>
          <Notice tone="warn">{lockout}</Notice>
          <Checkbox
            isChecked={lockout === accepted}
            onChange={(isChecked) => setAccepted(isChecked ? lockout : null)}
          >
            I understand that I will lose access
          </Checkbox>
        </>
      )}
      {fault !== null && <Notice tone="bad">{textOfError(fault)}</Notice>}
    </Dialog>
  );
}
