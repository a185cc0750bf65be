import { useEffect, useRef, useState } from 'preact/hooks';
import type { LoadFormat } from '../../../api/export/load-formats.ts';
import { warningOfEvictions } from '../../../api/transfer/evictions.ts';
import {
  checkFile,
  expectedEvictions,
  loadFile,
  loadSummary,
  type CheckedFile,
} from '../../../api/transfer/load.ts';
import { Sha256 } from '../../../base/sha256.ts';
import { Button, Choice, Dialog, Notice, toast } from '../../ui/index.ts';
import { Checkbox } from '../access/inputs.tsx';
import { keyStoreOf } from '../api/key-store.ts';
import { sentence, textOfError } from '../api/request.ts';
import type { KeysDialogProps } from './new-key-dialog.tsx';
import { Outcome, Warnings } from './outcome.tsx';
import { ownChanges } from './own-changes.ts';

const FORMATS = [
  { value: 'detect', title: 'Detect format' },
  { value: 'kvraft', title: 'kvraft' },
  { value: 'consul', title: 'Consul' },
  { value: 'etcd', title: 'etcd' },
] as const;

const STILL_OPEN =
  'the progress marker could not be removed: to import the same file again, start from the first line';

async function* chunksOf(file: Blob): AsyncGenerator<Uint8Array> {
  const reader = file.stream().getReader();
  for (let step = await reader.read(); !step.done; step = await reader.read()) yield step.value;
}

/** A file whose import would evict keys, and which waits for the user's consent. */
interface Held {
  readonly checked: CheckedFile;
  readonly evictions: readonly string[];
}

export function ImportDialog({ onClose }: KeysDialogProps) {
  const [file, setFile] = useState<File | null>(null);
  const [format, setFormat] = useState<LoadFormat | 'detect'>('detect');
  const [again, setAgain] = useState(false);
  const [held, setHeld] = useState<Held | null>(null);
  const [progress, setProgress] = useState<string | null>(null);
  const [fault, setFault] = useState<unknown>(null);
  const [outcome, setOutcome] = useState<{ summary: string; warnings: readonly string[] } | null>(null);
  const end = useRef(new AbortController());
  useEffect(() => () => end.current.abort(), []);
  useEffect(() => setHeld(null), [file, format]);
  const { signal } = end.current;
  const store = keyStoreOf(signal);
  const check = async (chosen: File): Promise<Held> => {
    const source = { name: chosen.name, read: (offset: number) => chunksOf(chosen.slice(offset)) };
    const options = { format: format === 'detect' ? undefined : format, hash: new Sha256(), signal };
    const checked = await checkFile(source, options);
    return { checked, evictions: await expectedEvictions(store, checked) };
  };
  const load = async (checked: CheckedFile): Promise<void> => {
    const onProgress = (bytes: number, total: number): void =>
      setProgress(`${Math.floor((100 * bytes) / Math.max(1, total))}%`);
    const evictions: string[] = [];
    const result = await warningOfEvictions(
      store,
      () => loadFile(store, checked, { again, repeat: 'import the same file again', onProgress }),
      (warning) => void evictions.push(warning),
    ).finally(() => ownChanges.value++);
    const summary = loadSummary(checked.name, result);
    const warnings = [...evictions, ...result.warnings, ...(result.isClosed ? [] : [STILL_OPEN])];
    // A resumed import has skipped lines, which the user must not miss.
    if (warnings.length > 0 || result.firstLine > 1) return setOutcome({ summary, warnings });
    toast(sentence(summary));
    onClose();
  };
  const start = async (): Promise<void> => {
    if (file === null || progress !== null) return;
    setFault(null);
    setProgress('Checking');
    try {
      const next = held ?? (await check(file));
      if (held === null && next.evictions.length > 0) setHeld(next);
      else await load(next.checked);
    } catch (error) {
      if (signal.aborted) toast(textOfError(error), 'bad');
      else setFault(error);
    }
    setProgress(null);
  };
  if (outcome !== null) return <Outcome title="Import" {...outcome} onClose={onClose} />;
  return (
    <Dialog
      title="Import"
      onClose={onClose}
      onSubmit={() => void start()}
      actions={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button
            kind={held === null ? 'primary' : 'danger'}
            type="submit"
            disabled={file === null}
            isBusy={progress !== null}
          >
            {progress ?? (held === null ? 'Import' : 'Import anyway')}
          </Button>
        </>
      }
    >
      <p>
        Choose a JSON Lines file with one key per line, as Export and <code>kvraft export</code> produce:
      </p>
      <pre class="quiet">{'{"key": "greeting", "value": "hello"}'}</pre>
      <input
        type="file"
        accept=".jsonl,.ndjson,.json,.txt"
        aria-label="File"
        onChange={({ currentTarget: { files } }) => setFile(files?.[0] ?? null)}
      />
      <Choice label="Format" options={FORMATS} value={format} onChange={setFormat} />
      <p class="quiet">
        JSON arrays, Consul exports and etcd dumps also work. Existing keys are overwritten.
      </p>
      <Checkbox isChecked={again} onChange={setAgain}>
        Start from the first line, even if an earlier import was interrupted
      </Checkbox>
      <Warnings warnings={held?.evictions ?? []} />
      {fault !== null && <Notice tone="bad">{textOfError(fault)}</Notice>}
    </Dialog>
  );
}
