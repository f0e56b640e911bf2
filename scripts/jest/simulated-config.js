/** Lets `.ci/run` run the simulated tests beside the slow ones, after `npm test` has bundled the dependencies. */
import { fileURLToPath } from 'node:url'
import config from '../../jest.config.js'

export default {
  ...config.projects.find(({ displayName }) => displayName === 'simulated'),
  rootDir: fileURLToPath(new URL('../..', import.meta.url)),
  testSequencer: config.testSequencer,
  // A new worker has to load and optimise all services again.
  workerIdleMemoryLimit: '1500MB',
}
