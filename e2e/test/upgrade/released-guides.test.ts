import { expect, test } from '@jest/globals'
import { indexedPagesOf } from '../packaging/documented-code.js'
import { describeExamples, USER_PAGES } from '../packaging/example-suites.js'
import { expectIntendedBreaks } from './intended-breaks.js'
import { releasedSources } from './released-sources.js'

const root = releasedSources(['README.md', 'docs'])
const pages = ['README.md', ...indexedPagesOf(root)].filter((page) => USER_PAGES.test(page))

test("the last release's index lists its guides", () => {
  expect(pages).toEqual(expect.arrayContaining(['docs/start/tutorial.md', 'docs/guides/workers.md']))
})

test('a clone that lacks the commit of a release is told how to get it', () => {
  expect(() => releasedSources(['docs'], { version: '0.8.0', commit: '1'.repeat(40) })).toThrow(
    /lacks the commit 1+ of release 0\.8\.0.*git fetch --unshallow/,
  )
})

describeExamples(root, pages, expectIntendedBreaks('guides').run)
