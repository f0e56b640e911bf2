import { expect, jest } from '@jest/globals'

/** A generous timeout that only catches hangs, because cluster tests are slow on a busy machine. */
const CLUSTER_TEST_MS = 600_000
/** Simulated tests have their limits in virtual time, and `.ci/run` gives them only the CPU time that others leave. */
const SIMULATED_TEST_MS = 1_800_000

const { testPath } = expect.getState()
if (testPath.includes('/e2e/test/simulated/')) jest.setTimeout(SIMULATED_TEST_MS)
else if (/\/(e2e|examples\/[^/]+)\/test\//.test(testPath)) jest.setTimeout(CLUSTER_TEST_MS)
