import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { descriptionsOf } from './descriptions.js'

const PYTHON_COMMAND = 'clients/python/src/sluice/_processes'

/** Lists a checkout's settings, flags, request fields and parameters, and the options of its client libraries. */
export function optionNames(root: string): ReadonlySet<string> {
  const read = (...path: string[]): string => readFileSync(join(root, ...path), 'utf8')
  const described = Object.keys(descriptionsOf(root))
    .filter((name) => !name.endsWith(' pattern'))
    .join('\n')
  const pythonCommand = readdirSync(join(root, PYTHON_COMMAND))
    .filter((file) => file.endsWith('.py'))
    .map((file) => read(PYTHON_COMMAND, file))
  const python = read('docs/reference/python.md')
  const optionTables = [read('docs/reference/client.md'), python].flatMap(
    (page) => page.match(/^## \w+(?:Options|Change|Selection)\n[^]*?(?=^## |(?![^]))/gm) ?? [],
  )
  const found = (text: string, pattern: RegExp): string[] =>
    Array.from(text.matchAll(pattern), ([, name]) => name!)
  return new Set([
    ...found(read('docs/reference/settings.md'), /^\| `([A-Z\d_]+)`/gm),
    ...found(described, /^cli .* (--[\w-]+)$/gm),
    ...found(described, /^http .* (?:parameters|requestBody) (?:.* )?(\w+)$/gm),
    ...found(optionTables.join('\n'), /^\| `([\w.]+)\??`/gm),
    // Python's parameters that have a default
    ...found(python, /(\w+): [^=\n:]+ = /g),
    ...found(pythonCommand.join('\n'), /add_argument\(\s*"(--[\w-]+)"/g),
  ])
}
