import { readFileSync } from 'node:fs'
import { join } from 'node:path'

/** The descriptions of each public name. A name has several if it occurs in several alternatives of a union. */
export type Descriptions = Readonly<Record<string, readonly string[]>>

type Described = readonly [name: string, text: string]

/** Reads the descriptions in a checkout's OpenAPI document, and in its CLI, Node and Python references. */
export function descriptionsOf(root: string): Descriptions {
  const read = (file: string): string => readFileSync(join(root, 'docs', file), 'utf8')
  const described = [
    ...openApiNodes(JSON.parse(read('openapi.json'))).flatMap(openApiDescriptions),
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

type Node = Readonly<Record<string, unknown>>

/** Lists every object of an OpenAPI document, with the name of the operation, parameter or field that it belongs to. */
export function openApiNodes(node: unknown, parent = 'http'): (readonly [name: string, node: Node])[] {
  if (Array.isArray(node)) return node.flatMap((one) => openApiNodes(one, parent))
  if (typeof node !== 'object' || node === null) return []
  const name = 'in' in node && 'name' in node ? `${parent} ${String(node.name)}` : parent
  const inner = Object.entries(node).flatMap(([key, value]: [string, unknown]) => {
    if (key === 'example' || key === 'default') return []
    if (key !== 'properties') return openApiNodes(value, STRUCTURE.test(key) ? name : `${name} ${key}`)
    return Object.entries(value as object).flatMap(([field, one]) => openApiNodes(one, `${name} ${field}`))
  })
  return [[name, node as Node], ...inner]
}

function openApiDescriptions([name, node]: readonly [string, Node]): Described[] {
  return Object.entries(node).flatMap(([key, value]): Described[] => {
    if (typeof value !== 'string') return []
    // Only a reader can tell whether a new pattern accepts everything that the released one did.
    if (key === 'summary' || key === 'pattern') return [[`${name} ${key}`, value]]
    if (key !== 'description') return []
    // An error response lists its codes. Each is a name of its own, so a new code changes no description.
    const parts = 'x-error-codes' in node ? value.split('\n') : [value]
    return parts.map((part) => [[name, ...(/^- `([A-Z_]+)`/.exec(part)?.slice(1) ?? [])].join(' '), part])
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
