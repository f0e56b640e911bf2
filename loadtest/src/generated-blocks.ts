import { readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import type { FormatConfig } from 'oxfmt'
import { IS_SMOKE_RUN } from './smoke.js'

export const PERFORMANCE_PAGE = 'docs/internals/performance.md'
const REPOSITORY = fileURLToPath(new URL('../..', import.meta.url))

/** A part of a Markdown page that a benchmark generates. It lies between two marker comments that contain its name. */
export interface GeneratedBlock<Results> {
  /** The path of the page, relative to the repository. */
  readonly page: string
  readonly name: string
  readonly render: (results: Results) => readonly string[]
}

/** @throws Error if a page lacks the markers of a block, so that a benchmark can fail before it measures */
export async function checkBlocks(
  blocks: readonly GeneratedBlock<never>[],
  root = REPOSITORY,
): Promise<void> {
  for (const block of blocks) splitAround(await readFile(path.join(root, block.page), 'utf8'), block)
}

/** Replaces the content of each block, and formats its page. */
export async function writeBlocks<Results>(
  blocks: readonly GeneratedBlock<Results>[],
  results: Results,
  root = REPOSITORY,
): Promise<void> {
  if (IS_SMOKE_RUN)
    throw new Error('The figures of a smoke run do not belong in the manual. Unset BENCH_SMOKE.')
  // Only runs that write the manual pay for loading the formatter.
  const { format } = await import('oxfmt')
  const style = JSON.parse(await readFile(path.join(REPOSITORY, '.oxfmtrc.json'), 'utf8')) as FormatConfig
  for (const block of blocks) {
    const file = path.join(root, block.page)
    const { before, after } = splitAround(await readFile(file, 'utf8'), block)
    const text = [before, ...block.render(results), after].join('\n\n')
    await writeFile(file, (await format(file, text, style)).code)
  }
}

/** Returns the text before and after the content of a block, including the markers. */
function splitAround(text: string, { page, name }: GeneratedBlock<never>): { before: string; after: string } {
  const begin = `<!-- begin generated: ${name} -->`
  const end = `<!-- end generated: ${name} -->`
  const beginAt = text.indexOf(begin)
  const endAt = text.indexOf(end, beginAt)
  if (beginAt === -1 || endAt === -1) throw new Error(`${page} must contain ${begin}, followed by ${end}.`)
  return { before: text.slice(0, beginAt + begin.length), after: text.slice(endAt) }
}
