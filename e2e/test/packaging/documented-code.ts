import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

export const ROOT = fileURLToPath(new URL('../../..', import.meta.url))

export interface Example {
  /** `sh`, `js`, `sql`, or `console` for commands with their output. Empty if the block names no language. */
  readonly language: string
  readonly text: string
}

export interface Step {
  readonly command: string
  /** The lines that the page shows as the command's output. */
  readonly output: readonly string[]
}

/**
 * Lists the pages in reading order: the README, the manual in the order of its index, and then all other pages. The example
 * applications have their own tests.
 */
export function pagesOf(): readonly string[] {
  const under = (folder: string): readonly string[] =>
    readdirSync(path.join(ROOT, folder), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.md') && !/(^|\/)(node_modules|dist)\//.test(name))
      .map((name) => path.posix.join(folder, name))
  const all = ['docs', 'libs', 'apps', 'e2e', 'loadtest'].flatMap(under)
  return [
    ...new Set([
      'README.md',
      ...indexedPagesOf(ROOT).filter((page) => all.includes(page)),
      'CONTRIBUTING.md',
      ...all,
    ]),
  ]
}

/** Lists the pages in the index of the manual under `root`. */
export function indexedPagesOf(root: string): readonly string[] {
  return [...textOf('docs/README.md', root).matchAll(/^- \[.*?\]\((.*?\.md)\)/gm)].map(([, link]) =>
    path.posix.join('docs', link!),
  )
}

export function textOf(page: string, root = ROOT): string {
  return readFileSync(path.join(root, page), 'utf8')
}

/** Returns the code blocks of a page in order, without the indentation of an enclosing list. */
export function examplesOf(page: string): readonly Example[] {
  return examplesIn(textOf(page))
}

export function examplesIn(markdown: string): readonly Example[] {
  return [...markdown.matchAll(/^( *)```(\w*)\n([^]*?)^\1```$/gm)].map(([, indent, language, code]) => ({
    language: language!,
    text: code!.replaceAll(new RegExp(`^${indent!}`, 'gm'), ''),
  }))
}

/** Splits a shell example into commands. In a `console` block, a command starts with `$` and is followed by its output. */
export function stepsOf({ language, text }: Example): readonly Step[] {
  if (language === 'sh')
    return text
      .split(/\n(?=\S)/)
      .map((command) => ({ command: command.trim(), output: [] }))
      .filter(({ command }) => command !== '' && !command.startsWith('#'))
  return text
    .split(/^\$ /m)
    .slice(1)
    .map((step) => {
      const [command, ...output] = step.trimEnd().split(/(?<!\\)\n/)
      return { command: command!, output }
    })
}

export function commandsOf(example: Example): readonly string[] {
  return stepsOf(example).map(({ command }) => command)
}
