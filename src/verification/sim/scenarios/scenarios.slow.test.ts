import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runScenario, scenarios, type Scenario } from './index.ts';
import { keyValueScenarios } from './key-value-scenarios.ts';
import { partitionScenarios } from './partition-scenarios.ts';
import { persistScenarios } from './persist-scenarios.ts';
import type { Stage } from './stage.ts';
import { TypedRoute } from './typed-route.ts';
import { soak } from '#test/support/full.js';

const SEEDS = soak ? 20 : 1;

function play(scenario: Scenario, seeds: number): void {
  for (let seed = 1; seed <= seeds; seed++) {
    const { failure, stack, transcript } = runScenario(scenario, seed);
    assert.equal(failure, null, `seed ${seed}: ${failure}\n${transcript.join('\n')}\n${stack}`);
  }
}

for (const scenario of scenarios) {
  test(`${scenario.name}: ${scenario.about}`, () => play(scenario, SEEDS));
}

test('seeds that once failed pass', () => {
  const outages = scenarios.filter(({ name }) => name.startsWith('leases-through-'));
  assert.ok(outages.length > 0);
  for (const scenario of outages) assert.equal(runScenario(scenario, 11).failure, null, scenario.name);
});

/** The twelve key-value, partition and persistence scenarios, which also run with typed clients. */
const twelve = [...keyValueScenarios, ...partitionScenarios, ...persistScenarios];

for (const scenario of twelve) {
  test(`${scenario.name} with typed clients: ${scenario.about}`, () => {
    const typed = (stage: Stage): void => {
      stage.clients.route = new TypedRoute(stage);
      scenario.play(stage);
    };
    play({ ...scenario, play: typed }, SEEDS);
  });
}

test('a scenario replays from its seed, event for event', () => {
  for (const scenario of scenarios.filter(({ name }) => name.startsWith('TestPersist'))) {
    assert.equal(runScenario(scenario, 1).digest, runScenario(scenario, 1).digest, scenario.name);
  }
});
