import { clockScenarios } from './clock-scenarios.ts';
import { damageScenarios } from './damage-scenarios.ts';
import { quarantineScenarios } from './quarantine-scenarios.ts';
import { replicaRegressions } from './replica-regressions.ts';
import { sessionTraps } from './session-traps.ts';
import { timeScenarios } from './time-scenarios.ts';
import { storageTraps } from './storage-traps.ts';
import { electionTraps } from './election-traps.ts';
import { foundingScenarios } from './founding-scenarios.ts';
import { faultScenarios } from './fault-scenarios.ts';
import { historyScenarios } from './history-scenarios.ts';
import { keyValueScenarios } from './key-value-scenarios.ts';
import { outageScenarios } from './outage-scenarios.ts';
import { lockScenarios } from './lock-scenarios.ts';
import { loneReadScenarios } from './lone-read-scenarios.ts';
import { memberScenarios } from './member-scenarios.ts';
import { moveScenarios } from './move-scenarios.ts';
import { partitionScenarios } from './partition-scenarios.ts';
import { persistScenarios } from './persist-scenarios.ts';
import { readLeaseScenarios } from './read-lease-scenarios.ts';
import { redisScenarios } from './redis-scenarios.ts';
import type { Scenario } from './scenario.ts';

/** All scenarios, by family. */
export const scenarios: readonly Scenario[] = [
  ...keyValueScenarios,
  ...partitionScenarios,
  ...persistScenarios,
  ...faultScenarios,
  ...lockScenarios,
  ...outageScenarios,
  ...electionTraps,
  ...timeScenarios,
  ...storageTraps,
  ...foundingScenarios,
  ...damageScenarios,
  ...quarantineScenarios,
  ...historyScenarios,
  ...memberScenarios,
  ...moveScenarios,
  ...sessionTraps,
  ...replicaRegressions,
  ...redisScenarios,
  ...clockScenarios,
  ...readLeaseScenarios,
  ...loneReadScenarios,
];

export { runScenario, type Scenario, type ScenarioResult } from './scenario.ts';
