/**
 * Runs the released tests in the folder SLUICE_TEST_RELEASED_FOLDER. `released-jest.ts` starts this run, which
 * inherits the PostgreSQL server and the programs of the outer run.
 */
import { fileURLToPath } from 'node:url'
import config from '../../jest.config.js'

export default {
  ...config.projects.find(({ displayName }) => displayName === 'unit'),
  rootDir: fileURLToPath(new URL('../..', import.meta.url)),
  roots: [process.env.SLUICE_TEST_RELEASED_FOLDER],
  testMatch: ['**/test/**/*.test.ts'],
  modulePathIgnorePatterns: ['/dist/'],
  maxWorkers: 1,
  testTimeout: config.testTimeout,
}
