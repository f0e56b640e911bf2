import { expect, jest } from '@jest/globals'

/** A generous timeout that only catches hangs, because cluster tests are slow on a busy machine. */
const CLUSTER_TEST_MS = 600_000

if (/\/(e2e|examples\/[^/]+)\/test\//.test(expect.getState().testPath)) jest.setTimeout(CLUSTER_TEST_MS)
