import { readFileSync } from 'node:fs'
import { join } from 'node:path'

/** The descriptions of each public name. A name has several if it occurs in several alternatives of a union. */
export type Descriptions = Readonly<Record<string, readonly string[]>>

type Described = readonly [name: string, text: string]

/** Reads the descriptions in a checkout's OpenAPI document, and in its CLI, Node and Python references. */
export function descriptionsOf(root: string): Descriptions {
  const read = (file: string): string => readFileSync(join(root, 'docs', file), 'utf8')
  const described = [
    ...openApiDescriptions(JSON.parse(read('openapi.json')), ['http']),
    ...['cli', 'client', 'python'].flatMap((page) => pageDescriptions(read(`reference/${page}.md`), page)),
  ]
  const descriptions: Record<string, string[]> = {}
  for (const [name, text] of described) {
    const line = text.replace(/\s+/g, ' ').trim()
    if (line !== '') descriptions[name] = [...new Set([...(descriptions[name] ?? []), line])]
  }
  return descriptions
}

/** Keys that only structure the document. Names omit them, so a field keeps its name when it moves into a union. */
const STRUCTURE = /^(paths|components|content|schema|items|anyOf|oneOf|allOf|\w+\/[\w+-]+)$/

function openApiDescriptions(node: unknown, path: readonly string[]): Described[] {
  if (Array.isArray(node)) return node.flatMap((one) => openApiDescriptions(one, path))
  if (typeof node !== 'object' || node === null) return []
  const here = 'in' in node && 'name' in node ? [...path, String(node.name)] : path
  return Object.entries(node).flatMap(([key, value]: [string, unknown]): Described[] => {
    if (key === 'properties')
      return Object.entries(value as object).flatMap(([field, one]) =>
        openApiDescriptions(one, [...here, field]),
      )
    if (typeof value !== 'string')
      return openApiDescriptions(value, STRUCTURE.test(key) ? here : [...here, key])
    if (key === 'summary') return [[[...here, key].join(' '), value]]
    if (key !== 'description') return []
    // An error response lists its codes. Each is a name of its own, so a new code changes no description.
    const parts = 'x-error-codes' in node ? value.split('\n') : [value]
    return parts.map((part) => [[...here, ...(/^- `([A-Z_]+)`/.exec(part)?.slice(1) ?? [])].join(' '), part])
  })
}

/** Returns the prose of each section of a reference page, and the last cell of each table row. */
function pageDescriptions(markdown: string, page: string): Described[] {
  // Code blocks hold signatures, of which only the comments are descriptions.
  const prose = markdown.replace(
    /^```[^]*?^```/gm,
    (code) => code.match(/\/\*\*[^]*?\*\/|(?<=^ *# ).+/gm)?.join('\n') ?? '',
  )
  const sections = prose.split(/^#+ /m).slice(1)
  return sections.flatMap((section): Described[] => {
    const [heading, ...lines] = section.split('\n')
    const isIndex = (line: string): boolean => line.includes(') · [')
    const text = lines.filter((line) => !line.startsWith('|') && !isIndex(line)).join('\n')
    const rows = lines.flatMap((line): Described[] => {
      const [, link, name] = /^\| (\[?)`([^`]+)`/.exec(line) ?? []
      if (name === undefined) return []
      const description = line.split(/(?<!\\)\|/).at(-2)!
      if (link !== '') return [[`${page} ${name} summary`, description]]
      return [[`${page} ${heading} ${/--[\w-]+/.exec(name)?.[0] ?? name.replace(/\?$/, '')}`, description]]
    })
    return [[`${page} ${heading}`, text], ...rows]
  })
}
