const UNKNOWN = { rss: 0, heapTotal: 0, heapUsed: 0, external: 0, arrayBuffers: 0 };

/** Like `process.memoryUsage`, but returns zeros instead of throwing when the process is out of file descriptors. */
export function memoryUsage(): NodeJS.MemoryUsage {
  try {
    return process.memoryUsage();
  } catch {
    return UNKNOWN;
  }
}
