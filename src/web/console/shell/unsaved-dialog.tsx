import { Button, Dialog } from '../../ui/index.ts';
import { decide, leaving } from './unsaved.ts';

/** Asks before text is lost. Enter and Escape keep it. */
export const UnsavedDialog = () =>
  leaving.value === null ? null : (
    <Dialog
      title="Drop what you have typed?"
      onClose={() => decide(false)}
      onSubmit={() => decide(true)}
      actions={
        <>
          <Button autofocus onClick={() => decide(false)}>
            Keep editing
          </Button>
          <Button kind="danger" type="submit">
            Drop it
          </Button>
        </>
      }
    >
      <p>It is not saved, and this page is the only place where it is.</p>
    </Dialog>
  );
