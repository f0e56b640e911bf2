import { join, relative } from 'node:path'
import ts from 'typescript'
import { COMPILER_OPTIONS, type Declarations } from './declarations.js'
import { constantProbes, functionProbes, type Probe, RELEASED, typeProbes } from './type-probes.js'

export interface TypeBreak {
  readonly finding: string
  /** The compiler's explanation. */
  readonly reason: string
}

/** The compiler's codes for an unknown name, module or export. Such a type becomes `any`, which would hide breaks. */
const UNRESOLVED = new Set([2304, 2305, 2307, 2503, 2552, 2580, 2591, 2694, 2724])

/** A released file, followed by its probes. */
interface ProbedFile {
  readonly text: string
  /** In the order of the text. */
  readonly probes: readonly (Probe & { readonly start: number })[]
}

/**
 * Lists the uses of a release's types that a checkout's types reject, by compiling probes against both.
 *
 * Each released export is renamed, and its name is imported from the checkout. A released type therefore refers to the
 * current version of other exports, so a change is reported once, at the type that changed.
 *
 * To repair a finding:
 *
 * - If a type rejects a value that it accepted, make the new member optional, or accept the old values again.
 * - If a type has lost a member, or no longer provides what it did, restore the member. Put a new value of a returned union
 *   in a new member.
 * - If a function rejects arguments that it accepted, keep the released signature as an overload.
 * - If a function can no longer be passed as a callback, add the new parameter in an overload, because callers such as
 *   `map()` pass further arguments.
 * - If a function has a wider or a narrower return type, keep the released type. A variable that was inferred from it must
 *   still accept the same values.
 */
export function typeBreaks(released: Declarations, root: string): TypeBreak[] {
  // This folder exists only in memory. It is inside the checkout, so that its files can resolve the dependencies.
  const probed = new Map(
    Object.entries(released.files).map(([file, text]) => {
      const exports = released.exports.filter((one) => one.file === file)
      return [join(root, 'released', file), withProbes(text, exports, root)]
    }),
  )
  const program = compile(root, new Map(Array.from(probed, ([file, { text }]) => [file, text])))

  const reasons = new Map<string, string>()
  for (const [file, { probes }] of probed) {
    const source = program.getSourceFile(file)!
    if (program.getSyntacticDiagnostics(source).length > 0)
      throw new Error(`Could not parse the probes of ${file}.`)
    for (const { start = 0, code, messageText } of program.getSemanticDiagnostics(source)) {
      const reason = ts.flattenDiagnosticMessageText(messageText, '\n')
      const finding = probes.findLast((probe) => probe.start <= start)?.finding
      if (finding !== undefined) reasons.set(finding, reasons.get(finding) ?? reason)
      else if (UNRESOLVED.has(code)) reasons.set(`${relative(root, file)} has an unresolved type`, reason)
    }
  }
  return Array.from(reasons, ([finding, reason]) => ({ finding, reason }))
}

function withProbes(declarations: string, exports: Declarations['exports'], root: string): ProbedFile {
  let text = declarations
  for (const { name } of exports)
    text = text.replace(
      new RegExp(`^(export [a-z ]*(?:interface|type|class|function|const) )(${name})\\b`, 'gm'),
      `$1${RELEASED}$2`,
    )
  const { statements } = ts.createSourceFile('released.ts', text, ts.ScriptTarget.Latest, true)
  const probes = exports.flatMap(({ name, entry }) => {
    const own = statements.flatMap((statement) => probesOf(name, statement))
    if (own.length === 0) throw new Error(`Cannot compare the export ${name}; add probes for its kind.`)
    const from = JSON.stringify(join(root, entry).replace(/\.ts$/, '.js'))
    return [
      {
        finding: `${name} is no longer exported`,
        code: `import { ${name} } from ${from}; export { ${name} }`,
      },
      ...own.map(({ finding, code }) => ({ finding, code: `{ ${code} }` })),
    ]
  })
  const placed = probes.map((probe) => {
    const start = text.length
    text += `\n${probe.code}`
    return { ...probe, start }
  })
  return { text, probes: placed }
}

function probesOf(name: string, statement: ts.Statement): Probe[] {
  const isNamed = (node: ts.NamedDeclaration): boolean => node.name?.getText() === RELEASED + name
  if (ts.isVariableStatement(statement))
    return statement.declarationList.declarations.some(isNamed) ? constantProbes(name) : []
  if (ts.isFunctionDeclaration(statement)) return isNamed(statement) ? functionProbes(name, statement) : []
  const isType =
    ts.isInterfaceDeclaration(statement) ||
    ts.isTypeAliasDeclaration(statement) ||
    ts.isClassDeclaration(statement)
  return isType && isNamed(statement) ? typeProbes(name, statement) : []
}

/** Compiles files that are in memory, together with those that they import from the disk. */
function compile(root: string, files: ReadonlyMap<string, string>): ts.Program {
  const host = ts.createCompilerHost(COMPILER_OPTIONS)
  host.jsDocParsingMode = ts.JSDocParsingMode.ParseNone
  const paths = [...files.keys()]
  host.getCurrentDirectory = () => root
  host.readFile = (file) => files.get(file) ?? ts.sys.readFile(file)
  host.fileExists = (file) => files.has(file) || ts.sys.fileExists(file)
  host.directoryExists = (folder) =>
    ts.sys.directoryExists(folder) || paths.some((file) => file.startsWith(join(folder, '/')))
  return ts.createProgram(paths, COMPILER_OPTIONS, host)
}
