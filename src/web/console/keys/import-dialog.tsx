import { useEffect, useRef, useState } from 'preact/hooks';
import { Button, Dialog, Notice, toast } from '../../ui/index.ts';
import { counted } from '../../ui/figures.ts';
import { askJson, Refusal, textOfError } from '../api/ask.ts';
import { ownChanges } from './own-changes.ts';
import { operationOf, type Operation } from './json-lines.ts';
import type { KeysDialogProps } from './new-key-dialog.tsx';

/** How much goes to the server at once: all of it, or nothing. */
const BATCH = { operations: 500, bytes: 256 * 1_024 };

/** The lines of a file, which may be larger than the memory. */
async function* linesOf(file: Blob): AsyncGenerator<string> {
  const reader = file.stream().pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (;;) {
    const { done, value = '' } = await reader.read();
    const lines = (rest + value).split('\n');
    rest = done ? '' : (lines.pop() ?? '');
    yield* lines;
    if (done) return;
  }
}

/** Resolves with how many lines were executed. Rejects with what is wrong, and in which line. */
async function load(file: Blob, signal: AbortSignal, onProgress: (lines: number) => void): Promise<number> {
  let batch: Operation[] = [];
  let lines: number[] = [];
  let bytes = 0;
  let number = 0;
  let done = 0;
  const send = async (): Promise<void> => {
    if (batch.length === 0) return;
    await askJson('POST', 'v1/batch', { json: { operations: batch }, signal }).catch((error: unknown) => {
      const line = error instanceof Refusal && error.index !== undefined ? lines[error.index] : undefined;
      throw line === undefined ? error : new Error(`Line ${line}: ${textOfError(error)}`, { cause: error });
    });
    done += batch.length;
    onProgress(done);
    batch = [];
    lines = [];
    bytes = 0;
  };
  for await (const line of linesOf(file)) {
    number++;
    if (line.trim() === '') continue;
    try {
      batch.push(operationOf(line));
    } catch (error) {
      throw new Error(`Line ${number}: ${(error as Error).message}.`, { cause: error });
    }
    lines.push(number);
    bytes += line.length;
    if (batch.length === BATCH.operations || bytes >= BATCH.bytes) await send();
  }
  await send();
  return done;
}

export function ImportDialog({ onClose }: KeysDialogProps) {
  const [file, setFile] = useState<File | null>(null);
  const [count, setCount] = useState<number | null>(null);
  const [fault, setFault] = useState<unknown>(null);
  const end = useRef(new AbortController());
  useEffect(() => () => end.current.abort(), []);
  const start = async (): Promise<void> => {
    if (file === null) return;
    setFault(null);
    setCount(0);
    try {
      toast(`${counted(await load(file, end.current.signal, setCount), 'line')} of ${file.name} loaded.`);
      onClose();
    } catch (error) {
      if (!end.current.signal.aborted) setFault(error);
      setCount(null);
    }
    ownChanges.value++;
  };
  return (
    <Dialog
      title="Import"
      onClose={onClose}
      onSubmit={() => void start()}
      actions={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button kind="primary" type="submit" disabled={file === null} isBusy={count !== null}>
            {count === null ? 'Import' : counted(count, 'line')}
          </Button>
        </>
      }
    >
      <p>
        A file with a line for each key, as this page and <code>kvraft export</code> write it:
      </p>
      <pre class="quiet">{'{"key": "greeting", "value": "hello"}'}</pre>
      <input
        type="file"
        accept=".jsonl,.ndjson,.json,.txt"
        aria-label="File"
        onChange={({ currentTarget: { files } }) => setFile(files?.[0] ?? null)}
      />
      <p class="quiet">Keys that are there already are written over.</p>
      {fault !== null && (
        <Notice tone="bad">
          {textOfError(fault)} {count === null ? 'What stands before it is loaded.' : ''}
        </Notice>
      )}
    </Dialog>
  );
}
