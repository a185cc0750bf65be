import { useEffect, useRef, useState } from 'preact/hooks';
import { CollectionLoader } from '../../../api/export/collection-lines.ts';
import type { CheckedSource, LoadFormat } from '../../../api/export/load-formats.ts';
import { Button, Choice, Dialog, Notice, toast } from '../../ui/index.ts';
import { counted } from '../../ui/figures.ts';
import { sendRedis } from '../api/redis.ts';
import { callJson, ApiError, textOfError } from '../api/request.ts';
import { ownChanges } from './own-changes.ts';
import { checkFile, operationsOf, type Operation } from './json-lines.ts';
import type { KeysDialogProps } from './new-key-dialog.tsx';

/** The size limits of one batch. Each batch is applied atomically. */
const BATCH = { operations: 500, bytes: 256 * 1_024 };

const FORMATS = [
  { value: 'detect', title: 'Detect format' },
  { value: 'kvraft', title: 'kvraft' },
  { value: 'consul', title: 'Consul' },
  { value: 'etcd', title: 'etcd' },
] as const;

/** Returns the number of entries applied. */
async function load(
  file: File,
  source: CheckedSource,
  signal: AbortSignal,
  onProgress: (lines: number) => void,
): Promise<number> {
  const collections = new CollectionLoader(sendRedis({ signal }));
  let batch: Operation[] = [];
  let lines: number[] = [];
  let bytes = 0;
  let done = 0;
  const send = async (): Promise<void> => {
    if (batch.length === 0) return;
    await callJson('POST', 'v1/batch', { json: { operations: batch }, signal }).catch((error: unknown) => {
      const line = error instanceof ApiError && error.index !== undefined ? lines[error.index] : undefined;
      throw line === undefined
        ? error
        : new Error(`${file.name}:${line}: ${textOfError(error)}`, { cause: error });
    });
    done += batch.length;
    onProgress(done);
    batch = [];
    lines = [];
    bytes = 0;
  };
  try {
    for await (const { line, operation } of operationsOf(source)) {
      if (operation.op === 'collection') {
        await send();
        await collections.apply(operation);
        if (!operation.hasMore) onProgress((done += operation.part));
        continue;
      }
      batch.push(operation);
      lines.push(line.number);
      bytes += line.text.length;
      if (batch.length === BATCH.operations || bytes >= BATCH.bytes) await send();
    }
  } finally {
    await collections.discard();
  }
  await send();
  return done;
}

export function ImportDialog({ onClose }: KeysDialogProps) {
  const [file, setFile] = useState<File | null>(null);
  const [format, setFormat] = useState<LoadFormat | 'detect'>('detect');
  const [count, setCount] = useState<number | null>(null);
  const [fault, setFault] = useState<string | null>(null);
  const end = useRef(new AbortController());
  useEffect(() => () => end.current.abort(), []);
  const start = async (): Promise<void> => {
    if (file === null) return;
    setFault(null);
    setCount(0);
    let loaded = 0;
    const onProgress = (lines: number): void => {
      loaded = lines;
      setCount(lines);
    };
    try {
      const source = await checkFile(file, format === 'detect' ? undefined : format, end.current.signal);
      const done = await load(file, source, end.current.signal, onProgress);
      toast(
        `${source.isLines ? counted(done, 'line') : counted(done, 'entry', 'entries')} of ${file.name} loaded.`,
      );
      for (const warning of source.warnings) toast(`${warning}.`);
      onClose();
    } catch (error) {
      const isCancelled = end.current.signal.aborted;
      const isInDoubt = isCancelled || (error instanceof ApiError && error.outcome === 'unknown');
      const state = isInDoubt
        ? `${counted(loaded, 'line')} loaded, and possibly up to ${BATCH.operations} more.`
        : loaded === 0
          ? 'Nothing was loaded.'
          : `Only the first ${counted(loaded, 'line')} loaded.`;
      if (isCancelled) toast(`Import cancelled. ${state}`);
      else setFault(`${textOfError(error).replace(/\.?$/, '.')} ${state}`);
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
      {fault !== null && <Notice tone="bad">{fault}</Notice>}
    </Dialog>
  );
}
