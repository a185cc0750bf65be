import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef } from 'preact/hooks';

interface DialogProps {
  readonly title: string;
  /** The reader wants to leave it: by Escape, or beside it. */
  readonly onClose: () => void;
  /** The reader has pressed Enter, or the button of type `submit` among the actions. */
  readonly onSubmit?: () => void;
  /** Buttons; what the dialog is for stands last. */
  readonly actions: ComponentChildren;
  readonly children: ComponentChildren;
}

/** Asks for something before the page goes on. It is open as long as it is rendered. */
export function Dialog({ title, onClose, onSubmit, actions, children }: DialogProps) {
  const element = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const dialog = element.current;
    dialog?.showModal();
    // Gives the focus back to what opened it.
    return () => dialog?.close();
  }, []);
  return (
    <dialog
      ref={element}
      class="dialog"
      aria-labelledby={id}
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
