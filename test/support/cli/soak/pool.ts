/** A test worker that exits on seed 3, hangs on seed 5, and reports all other seeds. */
process.on('message', (seed: number) => {
  if (seed === 3) process.exit(7);
  if (seed !== 5) process.send?.({ seed, world: null, scenario: null, failures: [`pid ${process.pid}`] });
});
process.on('disconnect', () => process.exit());
