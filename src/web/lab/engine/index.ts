/** The parts of the engine that the page's worker imports. */
export { scenarios } from '../../../verification/sim/scenarios/index.ts';
export { scenes } from '../scenes/index.ts';
export { Run, serversOf } from './run.ts';
