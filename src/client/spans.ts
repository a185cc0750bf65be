import { createRequire } from 'node:module';
import type * as OpenTelemetry from '@opentelemetry/api';
import { KvraftError } from '../common/errors.ts';
import { addressText } from './address.ts';
import type { ClientCore } from './core.ts';

/** Runs a call in a span. `operations` lists the call's operation, or all operations of a batch. */
export type Traced = <T>(operations: readonly string[], run: () => Promise<T>) => Promise<T>;

export const untraced: Traced = (_operations, run) => run();

/**
 * Creates a span for each call if the application has OpenTelemetry installed, following its conventions for
 * database clients. Spans contain no keys or values.
 */
export function traced(core: Pick<ClientCore, 'link'>): Traced {
  const api = openTelemetry();
  if (api === null) return untraced;
  const { SpanKind, SpanStatusCode } = api;
  const tracer = api.trace.getTracer('kvraft');
  return async (operations, run) => {
    const name = nameOf(operations);
    const size = operations.length;
    const address = core.link?.server.address ?? null;
    const span = tracer.startSpan(address === null ? name : `${name} ${addressText(address)}`, {
      kind: SpanKind.CLIENT,
      attributes: {
        'db.system.name': 'kvraft',
        'db.operation.name': name,
        ...(size === 1 ? {} : { 'db.operation.batch.size': size }),
        ...(address === null ? {} : { 'server.address': address.host, 'server.port': address.port }),
      },
    });
    try {
      return await run();
    } catch (error) {
      const { name, message } = error as Error;
      const code = error instanceof KvraftError ? error.code : name;
      span.setAttributes({ 'error.type': code, 'db.response.status_code': code });
      span.setStatus({ code: SpanStatusCode.ERROR, message });
      throw error;
    } finally {
      span.end();
    }
  };
}

/** Loads the optional package with `require`, because bundlers would fail on an `import` of a missing package. */
function openTelemetry(): typeof OpenTelemetry | null {
  try {
    return createRequire(import.meta.url)('@opentelemetry/api') as typeof OpenTelemetry;
  } catch {
    return null;
  }
}

function nameOf(operations: readonly string[]): string {
  const [first = ''] = operations;
  if (operations.length === 1) return first;
  return operations.every((operation) => operation === first) ? `BATCH ${first}` : 'BATCH';
}
