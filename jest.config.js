/** Tests run from the sources; the processes that the end-to-end tests start run from `dist`. */
export default {
  testMatch: ['**/test/**/*.test.ts'],
  extensionsToTreatAsEsm: ['.ts'],
  modulePathIgnorePatterns: ['/dist/', '/.sluice/'],
  globalSetup: '<rootDir>/scripts/jest-global-setup.js',
  globalTeardown: '<rootDir>/scripts/jest-global-teardown.js',
  testEnvironment: '<rootDir>/scripts/jest-environment.js',
  maxWorkers: 2,
  // The limit ends a test that hangs. Tests that crash the log at every step take half a minute beside a cluster.
  testTimeout: 180_000,
  setupFilesAfterEnv: ['<rootDir>/scripts/jest-limits.js', '<rootDir>/scripts/jest-stalls.js'],
  moduleNameMapper: {
    '^(\\.{1,2}/.*)\\.js$': '$1',
    '^@sluice/([^/]+)/testing$': '<rootDir>/libs/$1/src/testing/index.ts',
    '^@sluice/e2e$': '<rootDir>/e2e/src/index.ts',
    '^@sluice/([^/]+)$': ['<rootDir>/libs/$1/src/index.ts', '<rootDir>/apps/$1/src/index.ts'],
  },
  transform: {
    '^.+\\.ts$': [
      '@swc/jest',
      {
        jsc: {
          target: 'es2022',
          parser: { syntax: 'typescript', decorators: true },
          transform: { decoratorVersion: '2022-03' },
        },
        module: { type: 'es6' },
      },
    ],
  },
}
