import eslint from '@eslint/js'
import prettier from 'eslint-config-prettier'
import jest from 'eslint-plugin-jest'
import tseslint from 'typescript-eslint'
import { serviceRules } from './scripts/eslint-service-rules.js'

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

export default tseslint.config(
  { ignores: ['**/dist/**', '**/node_modules/**', '.sluice/**', '**/*.cjs'] },
  eslint.configs.recommended,
  { rules: { 'no-restricted-syntax': ['error', spreadLiteral] } },
  serviceRules([spreadLiteral]),
  {
    files: ['**/*.{ts,tsx}'],
    extends: [tseslint.configs.strictTypeChecked],
    languageOptions: {
      parserOptions: {
        // One program for nearly everything: each further one checks the types of the libraries again.
        project: ['./tsconfig.lint.json', './apps/console/tsconfig.json', './examples/*/page/tsconfig.json'],
        tsconfigRootDir: import.meta.dirname,
      },
    },
    rules: {
      // With noUncheckedIndexedAccess every array read needs a word; `!` is it where an invariant bounds the index.
      '@typescript-eslint/no-non-null-assertion': 'off',
      '@typescript-eslint/restrict-template-expressions': [
        'error',
        { allowNumber: true, allowBoolean: true },
      ],
      '@typescript-eslint/no-confusing-void-expression': ['error', { ignoreArrowShorthand: true }],
      '@typescript-eslint/consistent-type-imports': 'error',
      '@typescript-eslint/switch-exhaustiveness-check': [
        'error',
        { considerDefaultExhaustiveForUnions: true },
      ],
      'no-restricted-properties': ['error', mathRandom],
      eqeqeq: 'error',
    },
  },
  {
    files: ['libs/foundation/src/random.ts'],
    rules: { 'no-restricted-properties': 'off' },
  },
  {
    files: [
      'libs/raft/src/core/**/*.ts',
      'libs/partition/src/**/*.ts',
      'libs/metadata/src/**/*.ts',
      'libs/kafka-groups/src/**/*.ts',
    ],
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
    extends: [jest.configs['flat/recommended']],
    rules: {
      'jest/no-disabled-tests': 'error',
      'jest/no-focused-tests': 'error',
      // Each name is a helper that ends in `expect`. Helpers that only wait, or only set up, do not belong here.
      'jest/expect-expect': [
        'error',
        {
          assertFunctionNames: [
            'expect',
            'assert.*',
            'expectBroken',
            'expectCommitted',
            'expectDelivered',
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
          ],
        },
      ],
      'jest/no-standalone-expect': 'off',
      'jest/no-conditional-expect': 'off',
      '@typescript-eslint/no-unsafe-assignment': 'off',
      '@typescript-eslint/no-unsafe-member-access': 'off',
    },
  },
  {
    files: ['**/*.js'],
    languageOptions: { globals: { process: 'readonly', console: 'readonly', URL: 'readonly' } },
  },
  prettier,
)
