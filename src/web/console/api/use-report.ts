import { useEffect, useState } from 'preact/hooks';
import { whileVisible } from '../shell/visible.ts';
import { ApiError, callJson, reconnects } from './request.ts';

export interface Report<T> {
  /** The last response, or null before the first. It stays while the next one loads, and if that fails. */
  readonly data: T | null;
  readonly fault: ApiError | null;
  /** True until the current path has been requested once. `data` is then that of an earlier request. */
  readonly isLoading: boolean;
}

interface ReportOptions {
  /** The pause between requests. Without it, the report is requested once. */
  readonly everyMs?: number;
  /** Stops the requests, and keeps the data. */
  readonly isPaused?: boolean;
  /** A change of this number repeats the request. */
  readonly revision?: number;
}

/** Loads JSON for as long as the component is shown. */
export function useReport<T>(
  path: string,
  { everyMs, isPaused = false, revision = 0 }: ReportOptions,
): Report<T> {
  const request = `${revision} ${path}`;
  const [last, setLast] = useState<Omit<Report<T>, 'isLoading'> & { readonly request: string }>({
    data: null,
    fault: null,
    request: '',
  });
  const tries = reconnects.value;
  useEffect(() => {
    if (isPaused) return;
    const load = async (signal: AbortSignal): Promise<void> => {
      try {
        const data = await callJson<T>('GET', path, { signal });
        if (!signal.aborted) setLast({ data, fault: null, request });
      } catch (error) {
        if (signal.aborted) return;
        if (!(error instanceof ApiError)) throw error;
        // The data of another request must not pass for this one's.
        setLast((old) => ({ data: old.request === request ? old.data : null, fault: error, request }));
      }
    };
    if (everyMs !== undefined) return whileVisible(everyMs, load);
    const end = new AbortController();
    void load(end.signal);
    return () => end.abort();
  }, [request, everyMs, isPaused, tries]);
  return { data: last.data, fault: last.fault, isLoading: last.request !== request };
}
