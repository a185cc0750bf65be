/** A migration is stopped through an `AbortSignal` whose reason is the name of the process signal. */

/** Only Ctrl-C does: a supervisor's SIGTERM or a closed terminal does not mean that the writers have stopped. */
export const asksToSwitch = (stopped: AbortSignal): boolean => stopped.reason === 'SIGINT';
