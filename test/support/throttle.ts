/** A quota of 20%, with the usual period of a control group. */
const RUNNING_MS = 20;
const PAUSED_MS = 80;

/** Pauses a process for most of each period, as a processor quota does, until the result is disposed of. */
export function throttle(pid: number): Disposable {
  let timer: NodeJS.Timeout | undefined;
  const pause = (): void => {
    if (signal(pid, 'SIGSTOP')) timer = setTimeout(resume, PAUSED_MS);
  };
  const resume = (): void => {
    if (signal(pid, 'SIGCONT')) timer = setTimeout(pause, RUNNING_MS);
  };
  pause();
  return {
    [Symbol.dispose]() {
      clearTimeout(timer);
      signal(pid, 'SIGCONT');
    },
  };
}

/** Returns false if the process has exited. */
function signal(pid: number, name: NodeJS.Signals): boolean {
  try {
    return process.kill(pid, name);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return false;
    throw error;
  }
}
