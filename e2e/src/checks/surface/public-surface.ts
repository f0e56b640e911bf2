import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { PYTHON } from '../../harness/python-program.js'
import { type EntryPoint, exportedMembers } from './exported-members.js'

interface Schema {
  readonly properties?: Readonly<Record<string, Schema>>
  readonly required?: readonly string[]
  readonly items?: Schema
  readonly anyOf?: readonly Schema[]
  readonly const?: unknown
  readonly enum?: readonly unknown[]
}

interface Content {
  readonly content: Readonly<Record<string, { readonly schema: Schema }>>
}

interface Operation {
  readonly parameters: readonly {
    readonly name: string
    readonly in: string
    readonly required: boolean
    readonly schema: Schema
  }[]
  readonly requestBody?: Content
  readonly responses: { readonly '200': Content }
}

interface Manifest {
  readonly name: string
  readonly bin?: Readonly<Record<string, string>>
}

/** Returns the output of `--help` for a program's subcommand. */
type Help = (words: readonly string[]) => string

/** Marks a response field in the saved surfaces of the releases. */
export const RESPONSE_MARKER = 'answer'

/** The packages that external programs install. The others are bundled into the processes. */
const PUBLISHED = ['libs/client', 'libs/foundation', 'libs/raft']

/** The build does not copy this script to `dist`. */
const PYTHON_SURFACE = fileURLToPath(
  new URL('../../../src/checks/surface/python_surface.py', import.meta.url),
)

/**
 * Lists the public surface of a built checkout, one item per line: routes with their parameters and fields, settings,
 * commands with their flags, error codes, exports with their members, and the Python client's names, members and
 * parameters. Removing a line is a breaking change.
 *
 * @param helps replacements for running a program with `--help`, by its name
 */
export function publicSurface(root: string, helps: Readonly<Record<string, Help>> = {}): string[] {
  const entryPoints = PUBLISHED.flatMap((folder) => entryPointsOf(root, folder))
  return [
    ...new Set([
      ...routes(read(root, 'docs/openapi.json')),
      ...settings(read(root, '.env.example')),
      ...errorCodes(read(root, 'libs/domain/src/errors.ts')),
      ...commands(root, helps),
      ...entryPoints.flatMap(exported),
      ...exportedMembers(root, entryPoints),
      ...pythonClient(root),
    ]),
  ].sort()
}

function read(root: string, file: string): string {
  return readFileSync(join(root, file), 'utf8')
}

function routes(document: string): string[] {
  const { paths } = JSON.parse(document) as {
    readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  }
  return Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).flatMap(([method, { parameters, requestBody, responses }]) => {
      const route = `${method.toUpperCase()} ${path}`
      const places = new Map(
        ['query', 'path'].map((place) => [place, parametersAsSchema(parameters, place)] as const),
      )
      if (requestBody !== undefined) places.set('body', schemaOf(requestBody))
      return [
        route,
        ...[...places].flatMap(([place, schema]) => requestFields(schema, `${route} ${place} `)),
        ...responseFields(schemaOf(responses['200']), `${route} ${RESPONSE_MARKER} `),
      ]
    }),
  )
}

/** Returns a body's schema. Each body has a single media type: JSON or an event stream. */
const schemaOf = ({ content }: Content): Schema => Object.values(content)[0]!.schema

function parametersAsSchema(parameters: Operation['parameters'], place: string): Schema {
  const here = parameters.filter((one) => one.in === place)
  return {
    properties: Object.fromEntries(here.map(({ name, schema }) => [name, schema])),
    required: here.filter(({ required }) => required).map(({ name }) => name),
  }
}

function requestFields(schema: Schema, path: string): string[] {
  const words = schema.const === undefined ? (schema.enum ?? []) : [schema.const]
  return [
    ...words.map((word) => `${path} = ${JSON.stringify(word)}`),
    ...parts(schema, path).flatMap(({ part, at, isOptional }) => [
      at,
      ...(isOptional ? [`${at} may be absent`] : []),
      ...requestFields(part, at),
    ]),
  ]
}

function responseFields(schema: Schema, path: string): string[] {
  return parts(schema, path).flatMap(({ part, at }) => [at, ...responseFields(part, at)])
}

interface Part {
  readonly part: Schema
  readonly at: string
  readonly isOptional?: boolean
}

function parts({ anyOf = [], items, properties = {}, required = [] }: Schema, path: string): Part[] {
  const prefix = path.endsWith(' ') ? path : `${path}.`
  return [
    ...anyOf.map((part) => ({ part, at: path })),
    ...(items === undefined ? [] : [{ part: items, at: `${path}[]` }]),
    ...Object.entries(properties).map(([name, part]) => ({
      part,
      at: prefix + name,
      isOptional: !required.includes(name),
    })),
  ]
}

function settings(example: string): string[] {
  return [...example.matchAll(/^#?([A-Z][A-Z\d_]*)=/gm)].map(([, name]) => `setting ${name!}`)
}

function errorCodes(source: string): string[] {
  return [...source.matchAll(/^ {2}([A-Z_]+): \{/gm)].map(([, code]) => `error code ${code!}`)
}

function commands(root: string, helps: Readonly<Record<string, Help>>): string[] {
  const programs = ['libs', 'apps']
    .flatMap((parent) => readdirSync(join(root, parent)).map((name) => join(root, parent, name)))
    .filter((folder) => existsSync(join(folder, 'package.json')))
    .flatMap((folder) =>
      Object.entries((JSON.parse(read(folder, 'package.json')) as Manifest).bin ?? {}).map(
        ([name, file]) => [name, join(folder, file)] as const,
      ),
    )
  return programs.flatMap(([name, file]) => commandLine(name, helps[name] ?? spawnedHelp(file)))
}

function spawnedHelp(file: string): Help {
  return (words) => {
    const { stdout, stderr } = spawnSync(process.execPath, [file, ...words, '--help'], { encoding: 'utf8' })
    return stdout + stderr
  }
}

function commandLine(name: string, helpOf: Help, words: readonly string[] = []): string[] {
  const help = helpOf(words)
  const [, ...groups] = help.split(/^Commands\b.*:$/m)
  const inner = [...groups.join('').matchAll(/^ {2}([a-z-]+)/gm)]
    .map(([, command]) => command!)
    .filter((command) => command !== 'help')
  return [
    `command ${name}`,
    ...[...help.matchAll(/(?<!\S)--[a-z-]+/g)].map(([flag]) => `command ${name} ${flag}`),
    ...inner.flatMap((command) => commandLine(`${name} ${command}`, helpOf, [...words, command])),
  ]
}

function pythonClient(root: string): string[] {
  const env = { ...process.env, PYTHONPATH: join(root, 'clients/python/src') }
  return execFileSync(PYTHON, ['-B', PYTHON_SURFACE], { env, encoding: 'utf8' }).trimEnd().split('\n')
}

function entryPointsOf(root: string, folder: string): EntryPoint[] {
  const { name } = JSON.parse(read(root, `${folder}/package.json`)) as Manifest
  return ['', '/testing']
    .map((subpath) => ({ name: name + subpath, file: join(root, `${folder}/src${subpath}/index.ts`) }))
    .filter(({ file }) => existsSync(file))
}

function exported({ name, file }: EntryPoint): string[] {
  return [...readFileSync(file, 'utf8').matchAll(/^export (?:type )?\{([^}]*)\}/gm)]
    .flatMap(([, list]) => list!.split(','))
    .map((entry) => entry.trim().replace(/^type |.* as /g, ''))
    .filter((entry) => entry !== '')
    .map((entry) => `export ${name} ${entry}`)
}
