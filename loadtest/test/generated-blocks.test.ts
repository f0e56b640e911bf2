import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { BENCH_BLOCKS } from '../src/bench/manual-blocks.js'
import { checkBlocks, type GeneratedBlock, writeBlocks } from '../src/generated-blocks.js'
import { COMPARISON_BLOCKS } from '../src/peers/manual-blocks.js'
import { markdownTable } from '../src/table.js'

const BEGIN = '<!-- begin generated: rates -->'
const END = '<!-- end generated: rates -->'
const block: GeneratedBlock<string> = {
  page: 'page.md',
  name: 'rates',
  render: (rate) => [markdownTable({ headings: ['workload'], rows: [[rate]] }), 'A note.'],
}
let root: string
let file: string

beforeEach(async () => {
  root = await mkdtemp(path.join(tmpdir(), 'generated-blocks-'))
  file = path.join(root, block.page)
})

afterEach(() => rm(root, { recursive: true }))

test('a run replaces the block of the previous run, and keeps the rest of the page', async () => {
  await writeFile(file, `# Title\n\n${BEGIN}\n${END}\n\nThe rest.\n`)
  await writeBlocks([block], 'first', root)
  await writeBlocks([block], 'second', root)
  expect(await readFile(file, 'utf8')).toBe(
    `# Title\n\n${BEGIN}\n\n| workload |\n| -------- |\n| second   |\n\nA note.\n\n${END}\n\nThe rest.\n`,
  )
})

test.each([BEGIN, END, `${END}\n${BEGIN}`])(
  'a page with only %j is rejected and not changed',
  async (text) => {
    await writeFile(file, text)
    await expect(checkBlocks([block], root)).rejects.toThrow(
      `page.md must contain ${BEGIN}, followed by ${END}.`,
    )
    await expect(writeBlocks([block], 'first', root)).rejects.toThrow('page.md must contain')
    expect(await readFile(file, 'utf8')).toBe(text)
  },
)

test('the manual and the README have the markers of every benchmark', async () => {
  await expect(checkBlocks([...BENCH_BLOCKS, ...COMPARISON_BLOCKS])).resolves.toBeUndefined()
})
