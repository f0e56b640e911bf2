/** The part of released-guides.test.ts that the gate has time for: the pages whose examples show values in comments. */
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals'
import { hasCommentedOutput } from '../packaging/commented-outputs.js'
import { examplesIn, indexedPagesOf, textOf } from '../packaging/documented-code.js'
import { followPage, USER_PAGES } from '../packaging/example-suites.js'
import { ReaderSession } from '../packaging/reader-session.js'
import { IntendedBreaks } from './intended-breaks.js'
import { releasedSources } from './released-sources.js'

const breaks = new IntendedBreaks('guides')
const root = releasedSources(['README.md', 'docs'])
const pages = ['README.md', ...indexedPagesOf(root)].filter(
  (page) =>
    USER_PAGES.test(page) &&
    examplesIn(textOf(page, root)).some(
      ({ language, text }) => language === 'js' && hasCommentedOutput(text),
    ),
)

let session: ReaderSession

beforeAll(async () => {
  session = await ReaderSession.start({ single: true })
}, 300_000)
afterEach(() => session.stopWorkers())
afterAll(() => session.close())

test('a call is reported if it prints another value, prints twice or never runs', async () => {
  const lines = [
    'console.log(true)',
    'console.log(false) // true',
    'for (const n of [1, 1]) console.log(n) // 1',
    'if (false) console.log(2) // 2',
    "console.log('a', { b: 1 }) // a { b: 1 }",
  ]
  await session.runProgram(lines.join('\n'))
  expect(session.outputs.takeMismatches()).toEqual([
    'console.log(false) // true printed ["false"]',
    'console.log(n) // 1 printed ["1","1"]',
    'console.log(2) // 2 printed []',
  ])
  expect(pages).toContain('docs/guides/queues.md')
})

test.each(pages)("the examples of the last release's %s print the values in their comments", async (page) => {
  await expect(followPage(session, root, page, breaks.run)).resolves.toBeUndefined()
})
