/** What the worker of the page needs. */
export { scenarios } from '../../../verification/sim/scenarios/index.ts';
export { scenes } from '../scenes/index.ts';
export { Run, serversOf } from './run.ts';
