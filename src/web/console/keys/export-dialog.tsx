import { useEffect, useRef, useState } from 'preact/hooks';
import { exportKeys, type Exported } from '../../../api/transfer/export.ts';
import { Button, Dialog, Notice } from '../../ui/index.ts';
import { counted } from '../../ui/figures.ts';
import { keyStoreOf } from '../api/key-store.ts';
import { can } from '../api/permissions.ts';
import { textOfError } from '../api/request.ts';
import { rawOf } from './key-text.ts';
import { KeyName } from './key-name.tsx';
import type { KeysDialogProps } from './new-key-dialog.tsx';
import { labelOfKey, nameOfKey } from './redis-names.ts';
import { Outcome } from './outcome.tsx';

/** Browsers can spill blobs to disk, but not strings. */
const BLOB_CHARACTERS = 1_024 * 1_024;
const PROGRESS_KEYS = 100;

async function collect(
  prefix: string,
  signal: AbortSignal,
  onProgress: (count: number) => void,
): Promise<Exported & { readonly file: Blob }> {
  const parts: Blob[] = [];
  let text = '';
  const write = (line: string): void => {
    text += line;
    if (text.length < BLOB_CHARACTERS) return;
    parts.push(new Blob([text]));
    text = '';
  };
  const exported = await exportKeys(keyStoreOf(signal), { prefix: rawOf(prefix), write, onProgress });
  return { ...exported, file: new Blob([...parts, text], { type: 'application/jsonl' }) };
}

function save(file: Blob, name: string): void {
  const address = URL.createObjectURL(file);
  const link = document.createElement('a');
  link.href = address;
  link.download = name;
  link.click();
  URL.revokeObjectURL(address);
}

export function ExportDialog({ prefix, onClose }: KeysDialogProps) {
  const [count, setCount] = useState<number | null>(null);
  const [fault, setFault] = useState<unknown>(null);
  const [outcome, setOutcome] = useState<{ summary: string; warnings: readonly string[] } | null>(null);
  const end = useRef(new AbortController());
  useEffect(() => () => end.current.abort(), []);
  const start = async (): Promise<void> => {
    setFault(null);
    setCount(0);
    try {
      const { file, count, warnings, inconsistency } = await collect(prefix, end.current.signal, (count) => {
        if (count % PROGRESS_KEYS === 0) setCount(count);
      });
      const name = labelOfKey(prefix)
        .replaceAll(/[^\w.-]+/g, '-')
        .replaceAll(/^-|-$/g, '');
      save(file, `${name === '' ? 'kvraft' : name}.jsonl`);
      const all = inconsistency === null ? warnings : [...warnings, inconsistency];
      if (all.length === 0) onClose();
      else setOutcome({ summary: `exported ${counted(count, 'key')}`, warnings: all });
    } catch (error) {
      if (end.current.signal.aborted) return;
      setFault(error);
      setCount(null);
    }
  };
  if (outcome !== null) return <Outcome title="Export" {...outcome} onClose={onClose} />;
  return (
    <Dialog
      title="Export"
      onClose={onClose}
      onSubmit={() => void start()}
      actions={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button kind="primary" type="submit" isBusy={count !== null}>
            {count === null ? 'Export' : counted(count, 'key')}
          </Button>
        </>
      }
    >
      <p>
        {prefix === '' ? (
          'Exports all keys'
        ) : nameOfKey(prefix) === '' ? (
          `Exports all keys in ${labelOfKey(prefix)}`
        ) : (
          <>
            Exports all keys with the prefix <KeyName name={prefix} />
          </>
        )}
        {can('read', prefix) ? '' : ' that you have permission to read'}, one per line. To load the file, use
        Import or <code>kvraft load</code>.
      </p>
      {fault !== null && <Notice tone="bad">{textOfError(fault)}</Notice>}
    </Dialog>
  );
}
