import path from 'node:path'
import { afterAll, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { expectIntendedBreaks } from '../upgrade/intended-breaks.js'
import { releasedSources } from '../upgrade/released-sources.js'
import { followGuide, GUIDE, PURCHASES } from './guide-examples.js'
import { CLIENT, Programs, PYTHON } from './python.js'

const breaks = expectIntendedBreaks('python-guide')
const root = releasedSources([GUIDE])
const closers = new Closers()
const programs = new Programs()

afterAll(async () => {
  await programs.killAll()
  await closers.closeAll()
})

test("the examples of the last release's Python guide print the values in their comments", async () => {
  const packages = path.join(CLIENT, 'src')
  await breaks.run(GUIDE, async () => {
    const purchases = await followGuide(root, { programs, closers, cwd: root, packages, python: PYTHON })
    expect(purchases).toEqual(PURCHASES)
  })
})
