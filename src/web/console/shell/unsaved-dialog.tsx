import { Button, Dialog } from '../../ui/index.ts';
import { decide, leaving } from './unsaved.ts';

/** Asks for confirmation before discarding unsaved text. Enter and Escape both keep the text. */
export const UnsavedDialog = () =>
  leaving.value === null ? null : (
    <Dialog
      title="Discard unsaved changes?"
      onClose={() => decide(false)}
      onSubmit={() => decide(true)}
      actions={
        <>
          <Button autofocus onClick={() => decide(false)}>
            Keep editing
          </Button>
          <Button kind="danger" type="submit">
            Discard
          </Button>
        </>
      }
    >
      <p>Your changes have not been saved and will be lost.</p>
    </Dialog>
  );
