/**
 * Reads the declarations of the Python client, so that generating the reference needs no Python. It understands only
 * what ruff's formatter writes. `e2e/test/python/reference.test.ts` compares the result with what Python reports.
 */
import { readdirSync, readFileSync } from 'node:fs'

const PACKAGE = new URL('../../../clients/python/src/sluice/', import.meta.url)
const TOKEN = /"""[\s\S]*?"""|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|#.*|\w+|[\s\S]/g

/** Returns the text of each of the package's modules, by its path in the package. */
export function pythonSources() {
  const paths = readdirSync(PACKAGE, { recursive: true }).filter((path) => path.endsWith('.py'))
  return new Map(
    paths.sort().map((path) => [path.replaceAll('\\', '/'), readFileSync(new URL(path, PACKAGE), 'utf8')]),
  )
}

/**
 * Parses a module into a tree of statements, each with its `text` on one line, the `comment` from the `#:` lines before
 * it, the `decorators` before it, its `docstring` and its `body`.
 */
export function parseModule(source) {
  const open = [{ indent: -1, body: [] }]
  let comments = []
  let decorators = []
  for (const line of logicalLines(source)) {
    const text = line.trim()
    if (text.startsWith('#:')) comments.push(text.slice(2).trim())
    else if (text.startsWith('@')) decorators.push(text)
    else if (text !== '' && !text.startsWith('#')) {
      const indent = line.search(/\S/)
      while (open.at(-1).indent >= indent) open.pop()
      const parent = open.at(-1)
      const statement = { indent, text: oneLine(text), comment: comments.join(' '), decorators, body: [] }
      if (parent.body.length === 0 && text.startsWith('"""'))
        parent.docstring = text.slice(3, -3).replaceAll(/^ +/gm, '').trim()
      parent.body.push(statement)
      open.push(statement)
      comments = []
      decorators = []
    }
  }
  return open[0]
}

/** Splits text at each `separator` that is outside brackets and strings. */
export function splitOutside(text, separator) {
  const parts = ['']
  let depth = 0
  for (const [token] of text.matchAll(TOKEN)) {
    if (/^[([{]$/.test(token)) depth += 1
    if (/^[)\]}]$/.test(token)) depth -= 1
    if (depth === 0 && token === separator) parts.push('')
    else if (!token.startsWith('#') || (depth === 0 && parts.at(-1).trim() === ''))
      parts[parts.length - 1] += token
  }
  return parts
}

function logicalLines(source) {
  return splitOutside(source, '\n')
}

function oneLine(text) {
  return text
    .replaceAll(/(?<=[([{])\n\s*|,?\n\s*(?=[)\]}])/g, '')
    .replaceAll(/\n\s*/g, ' ')
    .trim()
}
