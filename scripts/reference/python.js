/** Generates the Python client's reference from the signatures, docstrings and `#:` comments of its public names. */
import { code, table } from './parts/markdown.js'
import { parseModule, pythonSources, splitOutside } from './parts/python-source.js'

/** Exports that come first, in this order. The others follow in the order of `__all__`. */
const LEADING = ['Sluice', 'PublishOptions', 'Receipt', 'Message', 'WorkOptions', 'Job', 'JobStatus']
/** Only the library constructs these classes. */
const PRIVATE_CONSTRUCTORS = ['Job', 'JobData', 'Message', 'TestMessage']
const SIGNATURE_WIDTH_MAX = 100
const INTRODUCTION = `# Python client

The public names of the packages \`sluice\` and \`sluice.testing\`. [The Python guide](../guides/python.md) shows how to use
them. A \`Duration\` is a number of seconds or a \`timedelta\`. The members of an options type are passed as keyword arguments.
Failures are described under [error codes](error-codes.md).`

export default async function generate() {
  const modules = new Map([...pythonSources()].map(([path, source]) => [path, parseModule(source)]))
  const rank = ({ name }) => (LEADING.includes(name) ? LEADING.indexOf(name) : LEADING.length)
  const main = exportsOf(modules, '').toSorted((one, other) => rank(one) - rank(other))
  const testing = exportsOf(modules, 'testing/')
  const exported = [...main, ...testing]
  const supporting = supportingTypes(modules, exported)
  const fixtures = modules
    .get('testing/fixtures.py')
    .body.filter(({ decorators }) => decorators.some((text) => text.startsWith('@pytest.fixture')))
  const page = [
    INTRODUCTION,
    `- \`sluice\`: ${main.map(({ name }) => link(name)).join(' · ')}\n` +
      `- \`sluice.testing\`: ${testing.map(({ name }) => link(name)).join(' · ')}`,
    ...exported.flatMap((one) => section(modules, one)),
    '## pytest fixtures',
    'Installing the package registers these fixtures.',
    table(
      ['name', 'type', 'description'],
      fixtures.map((fixture) => [
        code(nameOf(fixture)),
        code(/^Iterator\[(.*)\]$/.exec(signatureOf(fixture).result)[1]),
        oneLine(fixture.docstring),
      ]),
    ),
    '## Supporting types',
    'The signatures above use these types, which are not exported.',
    codeBlock(supporting.map(definition).join('\n\n')),
  ]
  return { 'docs/reference/python.md': page.join('\n\n') }
}

function exportsOf(modules, folder) {
  const path = `${folder}__init__.py`
  const { text } = modules.get(path).body.find((statement) => nameOf(statement) === '__all__')
  return Array.from(text.matchAll(/"(\w+)"/g), ([, name]) => resolve(modules, path, name))
}

/** Finds the declaration of a name that a module uses, by following its relative imports. */
function resolve(modules, path, name) {
  for (const statement of modules.get(path).body) {
    if (nameOf(statement) === name) return { name, path, statement }
    const [, dots, module, names] = /^from (\.+)(\w+) import (.*)$/.exec(statement.text) ?? []
    if (names?.match(/\w+/g).includes(name))
      return resolve(modules, [...path.split('/').slice(0, -dots.length), `${module}.py`].join('/'), name)
  }
  return undefined
}

function section(modules, declaration) {
  const { name, statement } = declaration
  if (isFunction(statement)) return [`## ${name}()`, ...functionBlocks(modules, declaration, statement, name)]
  if (!isClass(statement)) return [`## ${name}`, statement.comment, codeBlock(statement.text)]
  const base = baseOf(statement)
  const members = membersOf(modules, declaration)
  const rows = members.filter(({ type }) => type !== undefined)
  return [
    `## ${name}`,
    statement.docstring ?? '',
    isPublicBase(modules, declaration, base)
      ? `It extends ${resolve(modules, declaration.path, base) === undefined ? code(base) : link(base)}.`
      : '',
    members.some((member) => member.name === '__enter__') ? 'It can be used in a `with` statement.' : '',
    rows.length === 0
      ? ''
      : table(
          ['name', 'type', 'description'],
          rows.map((row) => [code(row.name), code(publicText(row.type)), oneLine(row.description)]),
        ),
    ...members
      .filter(({ method }) => method !== undefined)
      .filter((member) => !member.name.startsWith('_') || member.name === '__init__')
      .flatMap(({ name: member, method }) => {
        const isConstructor = member === '__init__'
        return [
          `### ${isConstructor ? name : `${name}.${member}`}()`,
          ...functionBlocks(modules, declaration, method, isConstructor ? name : member),
        ]
      }),
  ]
}

/** An exception's base is public, and so is an exported class. */
function isPublicBase(modules, { path }, base) {
  if (base === undefined || base === 'TypedDict') return false
  return resolve(modules, path, base) === undefined || isExported(modules, base)
}

function isExported(modules, name) {
  return exportsOf(modules, '').some((one) => one.name === name)
}

/** Returns a class's public attributes and its methods, including those of a base that is not exported. */
function membersOf(modules, { name: owner, path, statement }) {
  const base = resolve(modules, path, baseOf(statement) ?? '')
  const inherited = base === undefined || isExported(modules, base.name) ? [] : membersOf(modules, base)
  const own = statement.body.flatMap((member) => {
    const name = nameOf(member)
    if (name === '__init__') {
      const constructors = PRIVATE_CONSTRUCTORS.includes(owner) ? [] : [{ name, method: member }]
      return [...attributesOf(member), ...constructors]
    }
    if (name === '__enter__') return [{ name }]
    if (name === undefined || name.startsWith('_')) return []
    if (member.decorators.includes('@property'))
      return [{ name, type: signatureOf(member).result, description: member.docstring ?? '' }]
    if (isFunction(member)) return [{ name, method: member }]
    return [{ name, type: annotationOf(member.text), description: member.comment }]
  })
  return [...new Map([...inherited, ...own].map((member) => [member.name, member])).values()]
}

/** Returns the public attributes that a constructor assigns. One without an annotation has its parameter's type. */
function attributesOf(constructor) {
  const flatten = ({ body }) => body.flatMap((statement) => [statement, ...flatten(statement)])
  const attributes = new Map()
  for (const { text, comment } of flatten(constructor)) {
    const name = /^self\.([a-z]\w*)(?::.*)? = /.exec(text)?.[1]
    if (name === undefined || attributes.has(name)) continue
    const parameter = signatureOf(constructor).parameters.find((one) => one.startsWith(`${name}:`))
    const type = annotationOf(text) ?? annotationOf(parameter ?? '')
    if (type === undefined) throw new Error(`The Python attribute in "${text}" has no type; annotate it.`)
    attributes.set(name, { name, type, description: comment })
  }
  return [...attributes.values()]
}

function functionBlocks(modules, { path }, statement, name) {
  const { parameters, result } = signatureOf(statement)
  const head = `${statement.text.startsWith('async ') ? 'async ' : ''}${name}(`
  const tail = nameOf(statement) === '__init__' ? ')' : `) -> ${result}`
  // Type variables and constants are private, so their bounds and values stand in for them.
  const valueOf = (hidden) => splitOutside(resolve(modules, path, hidden).statement.text, '=')[1].trim()
  const shown = (text) =>
    publicText(text)
      .replaceAll(/\b_[A-Z]\w+/g, (variable) => /bound=(.*)\)$/.exec(valueOf(variable))[1])
      .replaceAll(/(?<== )[A-Z_]{2,}\b/g, valueOf)
  const flat = shown(head + parameters.join(', ') + tail)
  const broken = shown([head, ...parameters.map((parameter) => `    ${parameter},`), tail].join('\n'))
  const [summary, ...notes] = (statement.docstring ?? '').split(/^:param /m)
  const options = /Unpack\[(\w+)\]/.exec(flat)?.[1]
  return [
    codeBlock(flat.length <= SIGNATURE_WIDTH_MAX ? flat : broken),
    summary,
    [
      ...notes.map((note) => oneLine(note).replace(/^\w+/, code)),
      ...(options === undefined ? [] : [`\`options\`: See ${link(options)}.`]),
    ]
      .map((note) => `- ${note}`)
      .join('\n'),
  ]
}

/** Returns the declarations that public annotations refer to, directly or through each other, but that are not exported. */
function supportingTypes(modules, exported) {
  const found = new Map(exported.map((declaration) => [declaration.name, declaration]))
  // A map's iterator also visits the entries that are added meanwhile.
  for (const declaration of found.values()) {
    const { path, statement } = declaration
    const texts = isClass(statement)
      ? membersOf(modules, declaration).map(({ type, method }) => type ?? method?.text ?? '')
      : [statement.text]
    for (const name of texts.join(' ').match(/\b[A-Z][a-z]\w*/g) ?? []) {
      const used = resolve(modules, path, name)
      if (used !== undefined && !found.has(name)) found.set(name, used)
    }
  }
  return [...found.values()].slice(exported.length)
}

function definition({ statement: { comment, text, body } }) {
  return [...(comment === '' ? [] : [`# ${comment}`]), text, ...body.map((one) => `    ${one.text}`)].join(
    '\n',
  )
}

function signatureOf({ text }) {
  const [, parameters, result] = /^(?:async )?def \w+\((.*)\) -> (.*?):(?: \.\.\.)?$/.exec(text)
  const all = splitOutside(parameters, ',').map((parameter) => parameter.trim())
  return { parameters: all.filter((parameter) => parameter !== '' && parameter !== 'self'), result }
}

function nameOf({ text }) {
  const match = /^(?:(?:async )?def|class) (\w+)|^(\w+)(?:: | = )/.exec(text)
  return match?.[1] ?? match?.[2]
}

function annotationOf(text) {
  return /^[\w.]+: (.*)$/.exec(splitOutside(text, '=')[0].trim())?.[1]
}

function baseOf({ text }) {
  return /^class \w+\((\w+)/.exec(text)?.[1]
}

function isClass({ text }) {
  return text.startsWith('class ')
}

function isFunction({ text }) {
  return /^(?:async )?def /.test(text)
}

/** Writes a private default as `...`, like a stub file. */
function publicText(text) {
  return text.replaceAll(/= _[A-Z_]+\b/g, '= ...').replaceAll('builtins.', '')
}

function codeBlock(text) {
  return `\`\`\`py\n${text}\n\`\`\``
}

function link(name) {
  return `[${code(name)}](#${name.toLowerCase()})`
}

function oneLine(text) {
  return text.replaceAll(/\s+/g, ' ').trim()
}
