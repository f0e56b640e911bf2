import { serviceRules } from './scripts/lint-service-rules.js'

/** The rules that apply in addition to the category `correctness`. */
const JAVASCRIPT_RULES = [
  'eqeqeq',
  'no-array-constructor',
  'no-case-declarations',
  'no-empty',
  'no-fallthrough',
  'no-prototype-builtins',
  'no-regex-spaces',
  'no-useless-assignment',
  'no-useless-constructor',
  'no-var',
  'prefer-const',
  'prefer-rest-params',
  'prefer-spread',
  'preserve-caught-error',
]
const TYPESCRIPT_RULES = [
  'consistent-type-imports',
  'no-deprecated',
  'no-dynamic-delete',
  'no-empty-object-type',
  'no-explicit-any',
  'no-extraneous-class',
  'no-generated-empty-object-type',
  'no-invalid-void-type',
  'no-misused-promises',
  'no-mixed-enums',
  'no-namespace',
  'no-non-null-asserted-nullish-coalescing',
  'no-require-imports',
  'no-unnecessary-boolean-literal-compare',
  'no-unnecessary-condition',
  'no-unnecessary-template-expression',
  'no-unnecessary-type-arguments',
  'no-unnecessary-type-assertion',
  'no-unnecessary-type-constraint',
  'no-unnecessary-type-conversion',
  'no-unnecessary-type-parameters',
  'no-unsafe-argument',
  'no-unsafe-assignment',
  'no-unsafe-call',
  'no-unsafe-class-instance-assignment',
  'no-unsafe-enum-assignment',
  'no-unsafe-enum-comparison',
  'no-unsafe-function-type',
  'no-unsafe-member-access',
  'no-unsafe-return',
  'only-throw-error',
  'prefer-literal-enum-member',
  'prefer-promise-reject-errors',
  'prefer-reduce-type-parameter',
  'prefer-return-this-type',
  'related-getter-setter-pairs',
  'require-await',
  'unified-signatures',
  'use-unknown-in-catch-callback-variable',
]
const JEST_RULES = [
  'no-alias-methods',
  'no-commented-out-tests',
  'no-deprecated-functions',
  'no-disabled-tests',
  'no-done-callback',
  'no-export',
  'no-focused-tests',
  'no-identical-title',
  'no-interpolation-in-snapshots',
  'no-jasmine-globals',
  'no-mocks-import',
  'no-test-prefixes',
  'valid-describe-callback',
  'valid-expect',
  'valid-expect-in-promise',
  'valid-title',
]

const spreadLiteral = {
  selector: 'ObjectExpression > SpreadElement > ObjectExpression, SpreadElement > ArrayExpression',
  message: 'Write the members in place, and let the formatter break the line.',
}

const mathRandom = { object: 'Math', property: 'random', message: 'Take a Random.' }

const ambient = [
  { name: 'Date', message: 'Take a Clock; only clock.ts touches the real one.' },
  { name: 'setTimeout', message: 'The core has no timers; time reaches it as ticks.' },
  { name: 'setInterval', message: 'The core has no timers; time reaches it as ticks.' },
  { name: 'process', message: 'The core touches nothing.' },
  { name: 'Promise', message: 'The core is synchronous.' },
]

const errors = (plugin, names) => Object.fromEntries(names.map((name) => [`${plugin}/${name}`, 'error']))

export default {
  options: { typeAware: true, reportUnusedDisableDirectives: 'error' },
  ignorePatterns: ['**/*.cjs'],
  plugins: ['typescript'],
  jsPlugins: [{ name: 'eslint-js', specifier: 'oxlint-plugin-eslint' }],
  categories: { correctness: 'error' },
  rules: {
    ...errors('eslint', JAVASCRIPT_RULES),
    'eslint-js/no-restricted-syntax': ['error', spreadLiteral],
    'typescript/require-array-sort-compare': 'off',
  },
  overrides: [
    ...serviceRules([spreadLiteral]),
    {
      files: ['**/*.{ts,tsx}'],
      rules: {
        ...errors('typescript', TYPESCRIPT_RULES),
        'typescript/ban-ts-comment': ['error', { minimumDescriptionLength: 10 }],
        'typescript/no-confusing-void-expression': ['error', { ignoreArrowShorthand: true }],
        'typescript/restrict-plus-operands': [
          'error',
          {
            allowAny: false,
            allowBoolean: false,
            allowNullish: false,
            allowNumberAndString: false,
            allowRegExp: false,
          },
        ],
        'typescript/return-await': ['error', 'error-handling-correctness-only'],
        'typescript/switch-exhaustiveness-check': ['error', { considerDefaultExhaustiveForUnions: true }],
        'no-restricted-properties': ['error', mathRandom],
      },
    },
    {
      // The preload loads the backend before BullMQ, and in processes that have no BullMQ.
      files: ['libs/bullmq/src/**/*.ts'],
      rules: {
        'no-restricted-imports': [
          'error',
          { patterns: [{ group: ['bullmq', 'bullmq/**'], allowTypeImports: true }] },
        ],
        'typescript/no-import-type-side-effects': 'error',
      },
    },
    { files: ['libs/foundation/src/random.ts'], rules: { 'no-restricted-properties': 'off' } },
    {
      files: ['libs/raft/src/core/**/*.ts', 'libs/{partition,metadata,kafka-groups}/src/**/*.ts'],
      rules: {
        'no-restricted-globals': ['error', ...ambient],
        'no-restricted-properties': [
          'error',
          mathRandom,
          { object: 'systemClock', message: 'The core has no timers; time reaches it as ticks.' },
        ],
      },
    },
    {
      files: ['**/test/**/*.ts'],
      plugins: ['jest'],
      rules: {
        ...errors('jest', JEST_RULES),
        // Each name is a helper that ends in `expect`. Helpers that only wait, or only set up, do not belong here.
        'jest/expect-expect': [
          'error',
          {
            assertFunctionNames: [
              'expect',
              'assert.*',
              'assertLossless',
              'expectApart',
              'expectBroken',
              'expectCommitted',
              'expectCompleted',
              'expectDamage',
              'expectDelivered',
              'expectFullDuration',
              'expectIntact',
              'expectRecovery',
              'expectRejection',
              'expectRepaired',
              'expectService',
              'expectTolerance',
              'expectUnharmed',
              'behavesLike',
              'checkStays',
              'checkSurvivors',
              'pair.check',
              'roundTrip',
              'load.drain',
              'session.runCommand',
              'untilStored',
            ],
          },
        ],
        'jest/no-standalone-expect': 'off',
        'jest/no-conditional-expect': 'off',
        'jest/require-to-throw-message': 'off',
        'typescript/no-unsafe-assignment': 'off',
        'typescript/no-unsafe-member-access': 'off',
      },
    },
    {
      files: ['**/*.js'],
      globals: { process: 'readonly', console: 'readonly', URL: 'readonly' },
      rules: {
        'no-undef': 'error',
        'no-redeclare': 'error',
        // These scripts have no type annotations.
        'typescript/no-misused-spread': 'off',
        'typescript/restrict-template-expressions': 'off',
        'typescript/unbound-method': 'off',
      },
    },
    { files: ['apps/console/src/docs/docs.js'], globals: { SwaggerUIBundle: 'readonly' } },
  ],
}
