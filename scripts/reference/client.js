/** Generates the client library's reference from the exports of its entry point and their docstrings. */
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import ts from 'typescript'
import { table } from './parts/markdown.js'

const ENTRY = fileURLToPath(new URL('../../libs/client/src/index.ts', import.meta.url))
/** Exports that come first, in this order. The others follow in the order of the entry point. */
const LEADING = ['Sluice', 'SluiceOptions', 'PublishOptions', 'Published', 'Message', 'WorkOptions']
/** Methods that come first, in this order. The others follow in the order of their class. */
const LEADING_METHODS = ['new Sluice', 'Sluice.publish', 'Sluice.work', 'Sluice.queue', 'Sluice.job']
const TYPE_FORMAT = ts.TypeFormatFlags.NoTruncation | ts.TypeFormatFlags.UseSingleQuotesForStringLiteralType
const INTRODUCTION = `# Client library

The classes and types that the package \`sluice\` exports. Optional members are marked with \`?\`. An unknown option is
rejected, and so is a transaction that the method would ignore.`

export default async function generate() {
  const program = createProgram()
  const checker = program.getTypeChecker()
  const exported = checker
    .getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(ENTRY)))
    .map((symbol) => checker.getAliasedSymbol(symbol).declarations[0])
  const declarations = leadingFirst(exported, LEADING, ({ name }) => name.text)
  const names = declarations.map(({ name }) => name.text)
  const sections = declarations.map((declaration) => section(declaration, names, checker))
  return { 'docs/reference/client.md': [INTRODUCTION, names.map(link).join(' · '), ...sections].join('\n\n') }
}

/**
 * Returns the library's own error codes with their meanings, from the type `ClientErrorCode`. The public `ErrorCode` accepts
 * any string, for codes of later versions, so the build cannot reject an unlisted code. This function does.
 */
export function libraryErrorCodes() {
  const program = createProgram()
  const checker = program.getTypeChecker()
  const files = program.getSourceFiles().filter((file) => !file.isDeclarationFile)
  const visit = (node) => {
    const expected = node.parent?.arguments?.includes(node) ? checker.getContextualType(node) : undefined
    if (expected?.aliasSymbol?.name === 'ErrorCode') {
      const listed = literalsOf(expected)
      const unlisted = literalsOf(checker.getTypeAtLocation(node)).find((code) => !listed.includes(code))
      if (unlisted !== undefined)
        throw new Error(
          `${node.getSourceFile().fileName} uses the code ${unlisted}; add it to ClientErrorCode.`,
        )
    }
    ts.forEachChild(node, visit)
  }
  files.forEach(visit)
  const aliases = files.flatMap(({ statements }) => statements.filter(isLiteralUnion))
  return documentedLiterals(aliases.find(({ name }) => name.text === 'ClientErrorCode'))
}

/** Returns the values and meanings of a union of documented literals, which a file of the repository declares. */
export function documentedUnion(path, name) {
  const text = readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
  const { statements } = ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true)
  return documentedLiterals(statements.find((node) => isLiteralUnion(node) && node.name.text === name))
}

function leadingFirst(items, leading, nameOf) {
  const rank = (item) => (leading.includes(nameOf(item)) ? leading.indexOf(nameOf(item)) : leading.length)
  return items.toSorted((a, b) => rank(a) - rank(b))
}

function createProgram() {
  return ts.createProgram([ENTRY], { module: ts.ModuleKind.NodeNext, strict: true, types: [] })
}

function literalsOf(type) {
  return (type.isUnion() ? type.types : [type])
    .filter((one) => one.isStringLiteral())
    .map(({ value }) => value)
}

function section(declaration, exportedNames, checker) {
  const name = declaration.name.text
  const head = [`## ${name}`, description(declaration)]
  if (ts.isVariableDeclaration(declaration)) return head.join('\n\n')
  if (ts.isTypeAliasDeclaration(declaration) && !/(Options|Change)$/.test(name))
    return [...head, ...aliasBlocks(declaration)].join('\n\n')
  const basesWithMethods = (declaration.heritageClauses ?? [])
    .flatMap(({ types }) => types)
    .filter((base) => exportedNames.includes(base.expression.getText()))
    .filter((base) => checker.getTypeAtLocation(base).symbol.declarations[0].members?.some(isMethod))
  const rows = propertyRows(checker.getTypeAtLocation(declaration.name), checker)
  return [
    ...head,
    ...basesWithMethods.map((base) => `It also has the methods of ${link(base.expression.getText())}.`),
    ...(rows.length === 0 ? [] : [table(['name', 'type', 'description'], rows)]),
    ...methodSections(declaration),
  ].join('\n\n')
}

function aliasBlocks(alias) {
  // A union of documented literals in the same file, such as the library's own error codes, becomes a table.
  const parts = ts.isUnionTypeNode(alias.type) ? alias.type.types.map((type) => type.getText()) : []
  const literals = alias.parent.statements.find(
    (statement) => isLiteralUnion(statement) && parts.includes(statement.name.text),
  )
  if (literals === undefined) return [codeBlock(alias.getText().replace(/^export /, ''))]
  const rows = documentedLiterals(literals).map(([value, meaning]) => [`\`${value}\``, meaning])
  return [description(literals), table(['value', 'meaning'], rows)]
}

function isLiteralUnion(node) {
  return (
    ts.isTypeAliasDeclaration(node) &&
    ts.isUnionTypeNode(node.type) &&
    node.type.types.every(ts.isLiteralTypeNode)
  )
}

/** Returns each value of a union of string literals, with the one-line docstring before it. */
function documentedLiterals({ type }) {
  const comments = type.getFullText().matchAll(/\/\*\* (.+) \*\/\s*\| '(\w+)'/g)
  const meanings = new Map(Array.from(comments, ([, meaning, value]) => [value, meaning]))
  return type.types.map(({ literal: { text } }) => {
    if (!meanings.has(text)) throw new Error(`${text} has no one-line docstring; add one.`)
    return [text, meanings.get(text)]
  })
}

/** Returns a row for each public property of a type, including inherited ones. Those of a union's members are optional. */
function propertyRows(type, checker, { prefix = '', areOptional = false } = {}) {
  if (type.isUnion()) {
    const rows = type.types.flatMap((one) => propertyRows(one, checker, { areOptional: true }))
    return [...new Map(rows.map((row) => [row.join(), row])).values()]
  }
  return checker.getPropertiesOfType(type).flatMap((property) => {
    const member = property.declarations[0]
    if (ts.isFunctionLike(member) || !isPublic(member) || member.type === undefined) return []
    const name = prefix + property.name
    const isOptional = areOptional || (property.flags & ts.SymbolFlags.Optional) !== 0
    const actual = checker.getTypeOfSymbol(property)
    const meaning = member.jsDoc === undefined ? '' : oneLine(description(member))
    const row = (text) => [`\`${name}${isOptional ? '?' : ''}\``, `\`${text}\``, meaning]
    if (!/\/\*\*/.test(member.type.getText())) return [row(typeText(member, actual, checker))]
    return [row('object'), ...propertyRows(actual.getNonNullableType(), checker, { prefix: `${name}.` })]
  })
}

/** Returns the type as it is written, unless a type argument or a mapped type has changed it. */
function typeText(member, actual, checker) {
  const declared = checker.getTypeOfSymbol(checker.getSymbolAtLocation(member.name))
  const [written, resolved] = [declared, actual].map((type) =>
    checker.typeToString(type, undefined, TYPE_FORMAT),
  )
  return oneLine(written === resolved ? member.type.getText() : resolved)
    .replace(/^\| /, '')
    .replace(/^\((.*)\) \| undefined$|(?: \| undefined)$/, '$1')
}

/** Excludes private fields, symbols, and what a class inherits from `Error` or `Promise`. */
function isPublic(member) {
  return !member.getSourceFile().isDeclarationFile && !/^[#[]/.test(member.name?.getText() ?? '')
}

function isMethod(member) {
  return ts.isFunctionLike(member) && isPublic(member) && member.jsDoc !== undefined
}

/** TypeScript needs the most specific overload first, so the reverse order starts with the plain one. */
function methodSections({ name: { text: owner }, members = [] }) {
  const methods = members.filter(isMethod)
  const nameOf = (method) => method.name?.getText() ?? `new ${owner}`
  const titleOf = (method) => (method.name === undefined ? nameOf(method) : `${owner}.${nameOf(method)}`)
  return [...new Set(leadingFirst(methods, LEADING_METHODS, titleOf).map(nameOf))].flatMap((name) => {
    const overloads = methods.filter((method) => nameOf(method) === name).toReversed()
    return [`### ${titleOf(overloads[0])}()`, ...overloads.flatMap((method) => overloadBlocks(name, method))]
  })
}

function overloadBlocks(name, method) {
  const generics = method.typeParameters?.map((parameter) => parameter.getText()).join(', ')
  const parameters = method.parameters.map(parameterText).join(', ')
  const result = method.type === undefined ? '' : `: ${method.type.getText()}`
  return [
    codeBlock(`${name}${generics === undefined ? '' : `<${generics}>`}(${parameters})${result}`),
    description(method),
    (method.jsDoc.at(-1).tags ?? []).map((tag) => `- ${oneLine(tagText(tag))}`).join('\n'),
  ]
}

/** Shows a parameter as a caller sees it: a default makes it optional, and `WorkArguments` is expanded. */
function parameterText({ name, type, initializer, questionToken }) {
  if (type.typeName?.getText() === 'WorkArguments') {
    const [options, handler] = type.typeArguments.map((argument) => argument.getText())
    return `options?: ${options}, handler: ${handler}`
  }
  return `${name.getText()}${(initializer ?? questionToken) ? '?' : ''}: ${type.getText()}`
}

function tagText(tag) {
  const text = ts.getTextOfJSDocComment(tag.comment)
  if (ts.isJSDocParameterTag(tag)) return `\`${tag.name.getText()}\`: ${text}`
  if (ts.isJSDocReturnTag(tag)) return `Returns ${text}`
  return `Throws ${text.replace(/^\w+Error(, \w+Error)*/, (types) => types.replace(/\w+/g, '`$&`').replace(',', ' or'))}`
}

function description(node) {
  const documented = ts.isVariableDeclaration(node) ? node.parent.parent : node
  const text = ts.getTextOfJSDocComment(documented.jsDoc?.at(-1).comment)
  if (text === undefined) throw new Error(`${node.name.getText()} has no docstring; add one.`)
  return text
}

function codeBlock(code) {
  return `\`\`\`ts\n${code}\n\`\`\``
}

function link(name) {
  return `[\`${name}\`](#${name.toLowerCase()})`
}

function oneLine(text) {
  return text.replace(/\s+/g, ' ')
}
