import { signal } from '@preact/signals';
import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Access, AccessChange } from '../../../api/http/access.ts';
import { Button, Dialog, Notice, toast } from '../../ui/index.ts';
import { access, changeIfCurrent, editOf, liftedBy, readAccess, type changeAccess } from '../api/access.ts';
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
  /** Replaces `changeIfCurrent` for a change that needs more requests. */
  readonly send?: typeof changeAccess;
  /** A loss that the change causes, which the user must accept. */
  readonly loss?: string | null;
  readonly children: ComponentChildren;
}

/** The pause in typing after which the server is asked about an edit. */
const TYPING_MS = 200;

/** The restrictions that a change of roles lifts, as last reported by the server. `version` is that of the users and roles. */
function useLifted(change: AccessChange | null, version: number | undefined): readonly string[] {
  const [lifted, setLifted] = useState<readonly string[]>([]);
  useEffect(() => {
    if (change === null) return;
    const end = new AbortController();
    // Saving reports an invalid change, or a server that does not respond.
    const ask = (): void =>
      void liftedBy(change, end.signal).then(setLifted, () => end.signal.aborted || setLifted([]));
    const timer = setTimeout(ask, change.op === 'set-role' ? TYPING_MS : 0);
    return () => {
      clearTimeout(timer);
      end.abort();
    };
  }, [JSON.stringify(change), version]);
  return change === null ? [] : lifted;
}

/** A form that makes one change. It requires an extra confirmation for a lockout, a lifted restriction or a loss. */
export function ChangeDialog(props: ChangeDialogProps) {
  const { title, verb, isDestructive = false, change, done, send, loss = null, children } = props;
  const [isBusy, setBusy] = useState(false);
  const [fault, setFault] = useState<unknown>(null);
  const [accepted, setAccepted] = useState<string | null>(null);
  // The form starts from the table as it is now.
  const [seen] = useState(access.value as Access);
  const state = access.value ?? seen;
  const lifted = useLifted(change !== null && editOf(change) !== null ? change : null, state.version);
  const lockout = change && lockoutOf(state, change);
  const warnings = [
    lockout,
    lifted.length > 0 ? `This adds permissions, because ${lifted.join(', and ')}.` : null,
    loss,
  ].filter((each) => each !== null);
  const warning = warnings.length === 0 ? null : warnings.join(' ');
  const isReady = change !== null && (warning === null || warning === accepted);
  const submit = async (): Promise<void> => {
    if (!isReady || isBusy) return;
    const own = dialog.value;
    setBusy(true);
    setFault(null);
    try {
      const { token = '' } = await (send?.(change) ?? changeIfCurrent(change, seen, lifted));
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
            kind={isDestructive || warning !== null ? 'danger' : 'primary'}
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
      {warning !== null && (
        <>
          <Notice tone="warn">{warning}</Notice>
          <Checkbox
            isChecked={warning === accepted}
            onChange={(isChecked) => setAccepted(isChecked ? warning : null)}
          >
            {lockout === null ? 'I understand' : 'I understand that I will lose access'}
          </Checkbox>
        </>
      )}
      {fault !== null && <Notice tone="bad">{textOfError(fault)}</Notice>}
    </Dialog>
  );
}
