import { useEffect, useRef, useState } from 'preact/hooks';
import type { CollectionType } from '../../../api/collections/commands.ts';
import { collectionLines } from '../../../api/export/collection-lines.ts';
import { isHidden } from '../../../api/export/own-keys.ts';
import { Button, Dialog, Notice } from '../../ui/index.ts';
import { counted } from '../../ui/figures.ts';
import { textOfError } from '../api/request.ts';
import { read, readEntry } from '../api/keys.ts';
import { can } from '../api/permissions.ts';
import { readRedis } from '../api/redis.ts';
import { lineOf, type Exported } from './json-lines.ts';
import { rawOf } from './key-text.ts';
import { KeyName } from './key-name.tsx';
import type { KeysDialogProps } from './new-key-dialog.tsx';
import { labelOfKey, nameOfKey } from './redis-names.ts';

interface Page {
  readonly keys: readonly Exported[];
  readonly next: string | null;
}

/** Fetches all entries with the prefix, page by page. */
async function collect(
  prefix: string,
  signal: AbortSignal,
  onProgress: (count: number) => void,
): Promise<Blob> {
  const parts: Blob[] = [];
  let count = 0;
  let next: string | null = '';
  while (next !== null) {
    const start: readonly string[] = next === '' ? [] : [`start=${next}`];
    const { response } = await read(
      'v1/keys',
      [`prefix=${prefix}`, 'exact=true', 'values=text', ...start],
      signal,
    );
    const page = (await response.json()) as Page;
    // Browsers can spill large blobs to disk.
    const lines: BlobPart[] = [];
    // The progress markers of loads are meaningless in another cluster.
    for (const entry of page.keys.filter(({ key }) => !isHidden(rawOf(key))))
      lines.push(
        entry.collection === undefined
          ? lineOf(entry)
          : await collectionBlob(entry, entry.collection, signal),
      );
    parts.push(new Blob(lines));
    next = page.next;
    onProgress((count += page.keys.length));
  }
  return new Blob(parts, { type: 'application/jsonl' });
}

async function collectionBlob(
  { key, version, ttlMs }: Exported,
  type: CollectionType,
  signal: AbortSignal,
): Promise<Blob> {
  const parts: Blob[] = [];
  const last = { version, ttl: ttlMs };
  for await (const line of collectionLines(readRedis(signal), rawOf(key), type, last))
    parts.push(new Blob([line]));
  if (parts.length > 0 && (await readEntry(key, 0, signal))?.version !== version)
    throw new Error(`${labelOfKey(key)} changed during the export. Stop its writers, or use kvraft backup.`);
  return new Blob(parts);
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
  const end = useRef(new AbortController());
  useEffect(() => () => end.current.abort(), []);
  const start = async (): Promise<void> => {
    setFault(null);
    setCount(0);
    try {
      const file = await collect(prefix, end.current.signal, setCount);
      const name = labelOfKey(prefix)
        .replaceAll(/[^\w.-]+/g, '-')
        .replaceAll(/^-|-$/g, '');
      save(file, `${name === '' ? 'kvraft' : name}.jsonl`);
      onClose();
    } catch (error) {
      if (end.current.signal.aborted) return;
      setFault(error);
      setCount(null);
    }
  };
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
      <p class="quiet">
        The file may or may not include concurrent writes. For a consistent snapshot, use{' '}
        <code>kvraft export</code> instead.
      </p>
      {fault !== null && <Notice tone="bad">{textOfError(fault)}</Notice>}
    </Dialog>
  );
}
