import { createContext, type ComponentChildren } from 'preact';
import { useContext, useId, useLayoutEffect, useRef } from 'preact/hooks';

interface DialogProps {
  readonly title: string;
  /** Called when the user presses Escape or clicks outside the dialog. */
  readonly onClose: () => void;
  /** Called when the user presses Enter or the submit button. */
  readonly onSubmit?: () => void;
  /** The dialog's buttons, with the main action last. */
  readonly actions: ComponentChildren;
  readonly children: ComponentChildren;
}

/** True inside a hidden part of the page. Its dialogs close meanwhile, because an invisible modal blocks all input. */
export const Hidden = createContext(false);

/** A modal dialog, which is open for as long as it is rendered. */
export function Dialog({ title, onClose, onSubmit, actions, children }: DialogProps) {
  const element = useRef<HTMLDialogElement>(null);
  const id = useId();
  const isHidden = useContext(Hidden);
  useLayoutEffect(() => {
    if (isHidden) return;
    const dialog = element.current;
    dialog?.showModal();
    // Closing returns the focus to the element that opened the dialog.
    return () => dialog?.close();
  }, [isHidden]);
  return (
    <dialog
      ref={element}
      class="dialog"
      aria-labelledby={id}
      onKeyDown={(event) => {
        // After a repeated Escape, the browser would close the dialog even though `cancel` is prevented.
        if (event.key !== 'Escape' || event.isComposing) return;
        event.preventDefault();
        onClose();
      }}
      onCancel={(event) => {
        event.preventDefault();
        onClose();
      }}
      onMouseDown={(event) => {
        if (event.target === element.current) onClose();
      }}
    >
      <form
        onSubmit={(event) => {
          event.preventDefault();
          onSubmit?.();
        }}
      >
        <h2 id={id}>{title}</h2>
        {children}
        <div class="dialog-actions">{actions}</div>
      </form>
    </dialog>
  );
}
