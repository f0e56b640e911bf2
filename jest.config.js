import { BUNDLED_DEPENDENCIES } from './scripts/jest/dependencies.js'
import { AREAS, GATE } from './scripts/test-areas.js'

/** The one test of a whole cluster that `npm test` runs. */
const CLUSTER = ['e2e/test/api/real-input.test.ts']

/**
 * The ending of the files that need no cluster, but use over two seconds of CPU time, mostly for repetitions. `.ci/run quick` and
 * the gate run them after `npm test`, which must take less than three minutes in a fresh clone on two cores.
 */
const MEDIUM_ENDING = '.medium.test.ts'

const { browser: BROWSER, ...SLOW_AREAS } = AREAS
const SLOW = Object.values(SLOW_AREAS).flat()

/** `.ci/run` selects the slow tests of the gate, or those of some areas with (`release`) or without (`rest`) the gate's. */
const scope = process.env.SLUICE_TEST_SCOPE ?? 'release'
if (!['gate', 'rest', 'release'].includes(scope))
  throw new Error(`SLUICE_TEST_SCOPE must be gate, rest or release, not "${scope}"`)
const inAreas = process.env.SLUICE_TEST_AREAS?.split(' ').flatMap((area) => SLOW_AREAS[area] ?? []) ?? SLOW
const selected = scope === 'gate' ? GATE : inAreas

/**
 * The test files and folders that depend on the globals of Jest's sandbox, such as fake timers, `process` or the identity of `Object`. A module
 * outside the sandbox would not share those.
 */
const SANDBOXED = [
  'apps/cli/test/forward-outcomes.medium.test.ts',
  'apps/cli/test/machine-removal.test.ts',
  'e2e/test/chaos/clock.test.ts',
  'e2e/test/chaos/simulated-disk.test.ts',
  'examples/chat/test/',
  'libs/broker/test/background-tasks.test.ts',
  'libs/broker/test/delivery/dead-backlogs.test.ts',
  'libs/broker/test/kafka/removal-audit.test.ts',
  'libs/broker/test/kafka/request-memory.test.ts',
  'libs/broker/test/kafka/shared-budgets.test.ts',
  'libs/broker/test/replica/partition-flusher.medium.test.ts',
  'libs/bullmq/test/event-writer.test.ts',
  'libs/bullmq/test/presence.test.ts',
  'libs/client/test/',
  'libs/foundation/test/',
  'libs/load-balancer/test/open-files.medium.test.ts',
  'libs/partition/test/duplicate-window.test.ts',
  'libs/partition/test/pair-tree.test.ts',
  'libs/postgres/test/',
  'libs/raft/test/objects/',
  'libs/raft/test/wal/throttle.medium.test.ts',
  'libs/read-manager/test/dead-letter-sweep.test.ts',
  'libs/read-manager/test/poll-slots.test.ts',
  'libs/read-manager/test/response-budget.test.ts',
  'libs/rpc/test/pending-requests.test.ts',
  'libs/service/test/connection-budget.test.ts',
  'libs/service/test/relayed-requests.test.ts',
  'libs/service/test/stall-watch.test.ts',
]

/** The packages that take longer to load than most of their slow test files take to run. */
const SERVICES = [
  'broker',
  'broker-client',
  'contracts',
  'load-balancer',
  'persistence',
  'read-manager',
  'write-manager',
]
const isSimulated = (pattern) => pattern.startsWith('e2e/test/simulated/')
const loadsServices = (pattern) => SERVICES.includes(pattern.split('/')[1])
/** Returns the patterns of the sandboxed test files whose names have this ending. */
const sandboxed = (ending) =>
  SANDBOXED.map((path) => (path.endsWith('/') ? `${path}**/*${ending}` : path)).filter((pattern) =>
    pattern.endsWith(ending),
  )

/** Tests run from the sources; the processes that the end-to-end tests start run from `dist`. */
const shared = {
  extensionsToTreatAsEsm: ['.ts'],
  modulePathIgnorePatterns: ['/dist/', '/.sluice/'],
  testEnvironment: '<rootDir>/scripts/jest/environment.js',
  setupFilesAfterEnv: ['<rootDir>/scripts/jest/limits.js', '<rootDir>/scripts/jest/stalls.js'],
  moduleNameMapper: {
    ...BUNDLED_DEPENDENCIES,
    '^(\\.{1,2}/.*)\\.js$': '$1',
    '^@sluice/([^/]+)/testing$': '<rootDir>/libs/$1/src/testing/index.ts',
    '^sluice/testing$': '<rootDir>/apps/cli/src/test-broker/index.ts',
    '^sluice/bullmq$': '<rootDir>/libs/bullmq/src/index.ts',
    '^@sluice/e2e$': '<rootDir>/e2e/src/index.ts',
    '^@sluice/([^/]+)$': ['<rootDir>/libs/$1/src/index.ts', '<rootDir>/apps/$1/src/index.ts'],
  },
  transform: {
    '^.+\\.ts$': [
      '@swc/jest',
      {
        jsc: {
          target: 'esnext',
          parser: { syntax: 'typescript', decorators: true },
          transform: { decoratorVersion: '2022-03' },
        },
        module: { type: 'es6' },
      },
    ],
  },
}

const fromBuild = {
  '/(e2e|(libs|apps)/[^/]+)/src/.+\\.ts$': '<rootDir>/scripts/jest/built-imports.js',
  ...shared.transform,
}

/** `npm run test:all` has just built the packages, so a worker can load them once from `dist`, instead of once per test file. */
const services = process.env.SLUICE_TEST_FROM_BUILD === 'true' && {
  testEnvironmentOptions: { sharesClasses: true },
  transform: fromBuild,
}

/** Whole clusters in virtual time. Except for the test files, they run from `dist`. */
const simulated = {
  testEnvironment: '<rootDir>/scripts/jest/simulation.js',
  setupFilesAfterEnv: ['<rootDir>/scripts/jest/limits.js'],
  transform: fromBuild,
}

/** A file belongs to the first entry that matches it, so every test runs exactly once. An entry without a name is not run. */
const PROJECTS = [
  ['cluster', CLUSTER],
  ['slow', selected.filter(isSimulated), simulated],
  [undefined, SLOW.filter(isSimulated)],
  ['simulated', ['e2e/test/simulated/**/*.test.ts'], simulated],
  [undefined, scope === 'rest' ? GATE : []],
  ['slow', selected.filter(loadsServices), services],
  ['slow', selected],
  [undefined, SLOW],
  ['medium', sandboxed(MEDIUM_ENDING)],
  ['medium', [`test/**/*${MEDIUM_ENDING}`], services],
  ['unit', sandboxed('.test.ts')],
  ['unit', ['test/**/*.test.ts'], services],
  ['browser', scope === 'gate' ? [] : BROWSER],
]

export default {
  globalSetup: '<rootDir>/scripts/jest/global-setup.js',
  globalTeardown: '<rootDir>/scripts/jest/global-teardown.js',
  testSequencer: '<rootDir>/scripts/jest/sequencer.js',
  // For tests of whole clusters. `npm test` uses four, because its tests wait more than they compute.
  maxWorkers: 2,
  // Node never frees the ES modules of a finished test file. A worker would grow beyond a gigabyte, and need longer to exit
  // than Jest waits.
  workerIdleMemoryLimit: '700MB',
  // The limit ends a test that hangs. Tests that crash the log at every step take half a minute beside a cluster.
  testTimeout: 180_000,
  projects: PROJECTS.map(([displayName, files, own], at) => ({
    ...shared,
    ...own,
    displayName,
    testMatch: [
      ...files.map((file) => `**/${file}`),
      ...PROJECTS.slice(0, at).flatMap(([, earlier]) => earlier.map((file) => `!**/${file}`)),
    ],
  })).filter(({ displayName, testMatch }) => displayName !== undefined && !testMatch[0].startsWith('!')),
}
