import { join, relative } from 'node:path'
import ts from 'typescript'

/** The source file of each entry point of the npm package. */
const ENTRY_POINTS: Readonly<Record<string, string>> = {
  sluice: 'libs/client/src/index.ts',
  'sluice/testing': 'apps/cli/src/test-broker/index.ts',
}

export const COMPILER_OPTIONS: ts.CompilerOptions = {
  module: ts.ModuleKind.NodeNext,
  target: ts.ScriptTarget.ES2023,
  lib: ['lib.es2023.d.ts'],
  types: ['node'],
  strict: true,
  exactOptionalPropertyTypes: true,
}

/** The types of a release. Paths are relative to the repository. */
export interface Declarations {
  /** Each export, with the source file of its entry point and the file that declares it. */
  readonly exports: readonly { readonly name: string; readonly entry: string; readonly file: string }[]
  /** The emitted declarations of each source file, without comments. */
  readonly files: Readonly<Record<string, string>>
}

/** Emits the declarations of a checkout's entry points, and of the files that those declarations import. */
export function declarationsOf(root: string): Declarations {
  const entries = Object.values(ENTRY_POINTS)
  const program = ts.createProgram(
    entries.map((entry) => join(root, entry)),
    { ...COMPILER_OPTIONS, declaration: true, emitDeclarationOnly: true, removeComments: true },
  )
  const checker = program.getTypeChecker()
  const sourceOf = (file: string): ts.SourceFile => program.getSourceFile(join(root, file))!

  const files: Record<string, string> = {}
  const pending = new Set(entries)
  for (const file of pending) {
    program.emit(sourceOf(file), (_, text) => void (files[file] = text))
    const text = files[file]
    if (text === undefined) throw new Error(`Could not emit the declarations of ${file}.`)
    for (const { fileName } of ts.preProcessFile(text).importedFiles)
      if (fileName.startsWith('.')) pending.add(join(file, '..', fileName.replace(/\.js$/, '.ts')))
  }

  const exports = entries.flatMap((entry) =>
    checker.getExportsOfModule(checker.getSymbolAtLocation(sourceOf(entry))!).map((symbol) => {
      const target = (symbol.flags & ts.SymbolFlags.Alias) === 0 ? symbol : checker.getAliasedSymbol(symbol)
      const file = relative(root, target.declarations![0]!.getSourceFile().fileName)
      return { name: symbol.name, entry, file }
    }),
  )
  return { exports, files }
}
