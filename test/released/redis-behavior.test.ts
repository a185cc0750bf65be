import { testLogs } from './behavior/replay.ts';

testLogs('quick');
