import { expect, test } from '@jest/globals'
import { BUILD_VERSION } from '@sluice/foundation'
import { FEATURES, firstVersionOf, versionSupports } from '../src/index.js'

test('the highest level of this build has a release of its own', () => {
  expect(versionSupports(BUILD_VERSION, FEATURES.max)).toBe(true)
  expect(versionSupports(firstVersionOf(FEATURES.max - 1), FEATURES.max)).toBe(false)
})

test.each([
  ['0.7.0', 8, true],
  ['0.7.12', 9, false],
  ['0.8.0-rc.1', 9, true],
  ['0.10.0', 9, true],
  ['1.0.0', 9, true],
  ['0.2.0', 3, true],
  ['0.2.0', 4, false],
  ['', 3, false],
])('version "%s" supports level %i: %s', (version, level, isSupported) => {
  expect(versionSupports(version, level)).toBe(isSupported)
})
