import ts from 'typescript'

/** A statement that compiles only if the current type supports one use of the released type. */
export interface Probe {
  /** The break that a compile error in `code` means. */
  readonly finding: string
  readonly code: string
}

/** Prefix of a released declaration's name. The name itself refers to the current declaration. */
export const RELEASED = 'Released'

/**
 * The types that only the library creates, so they may gain required members. Classes may too. A plain record, such as
 * `Published`, does not belong here: users write those in tests, so it gains only optional members.
 */
const LIBRARY_CREATED = new Set([
  'Job',
  'Message',
  'Outbox',
  'Queue',
  'TestBroker',
  'Topic',
  'TypedMessage',
  'Worker',
])

/** The types that users only pass to the library, so they may accept more values. */
const INPUT =
  /(Options|Handler)$|^(FieldFilter|InTransaction|Job(Key|Receipt|Reference|Selection)|MessageFilter|Messages|OutgoingMessage|StandardSchema|TopicChange|WeightedTopics|WithJobIds)$/

type TypeDeclaration = ts.InterfaceDeclaration | ts.TypeAliasDeclaration | ts.ClassDeclaration

/** Returns the probes of a released interface, type alias or class. */
export function typeProbes(name: string, declaration: TypeDeclaration): Probe[] {
  const { typeParameters = [] } = declaration
  const required = typeParameters.filter((parameter) => parameter.default === undefined)
  const scoped = (used: readonly ts.TypeParameterDeclaration[]) => {
    const given = typeArguments(used)
    const head = `${generics(used)}(released: ${RELEASED}${name}${given}, current: ${name}${given})`
    return ({ finding, code }: Probe): Probe => ({ finding, code: `void function ${head} { ${code} }` })
  }
  const whole = assignmentProbes(name, declaration)
  return [
    ...[...whole, ...memberProbes(name, declaration)].map(scoped(typeParameters)),
    ...(required.length < typeParameters.length ? whole.map(scoped(required)) : []),
  ]
}

/** Returns the probes of one overload of a released function. */
export function functionProbes(name: string, declaration: ts.FunctionDeclaration): Probe[] {
  return callProbes(`${name}()`, declaration, { released: RELEASED + name, current: name })
}

export function constantProbes(name: string): Probe[] {
  return [{ finding: `${name} has another type`, code: `let value = ${RELEASED}${name}; value = ${name}` }]
}

function assignmentProbes(name: string, declaration: TypeDeclaration): Probe[] {
  // Private fields make a class incompatible with every other class, so only its members are compared.
  if (ts.isClassDeclaration(declaration)) return []
  const written = { finding: `${name} rejects a value that it accepted`, code: 'current = released' }
  const read = { finding: `${name} no longer provides what it did`, code: 'released = current' }
  const members = {
    finding: `${name} has lost a member`,
    code: 'const key: keyof typeof current = null! as keyof typeof released',
  }
  if (LIBRARY_CREATED.has(name)) return [read, members]
  return INPUT.test(name) ? [written, members] : [written, read, members]
}

function memberProbes(owner: string, declaration: TypeDeclaration): Probe[] {
  if (ts.isTypeAliasDeclaration(declaration) || INPUT.test(owner)) return []
  const members: readonly (ts.ClassElement | ts.TypeElement)[] = declaration.members
  return members.flatMap((member) => {
    if (ts.isConstructorDeclaration(member))
      return callProbes(`new ${owner}()`, member, {
        released: `new ${RELEASED}${owner}`,
        current: `new ${owner}`,
      })
    const flags = ts.getCombinedModifierFlags(member)
    const isHidden = (flags & ts.ModifierFlags.NonPublicAccessibilityModifier) !== 0
    if (member.name === undefined || ts.isPrivateIdentifier(member.name) || isHidden) return []

    const key = member.name.getText()
    const access = ts.isIdentifier(member.name)
      ? `.${key}`
      : ts.isComputedPropertyName(member.name)
        ? key
        : `[${key}]`
    const isStatic = (flags & ts.ModifierFlags.Static) !== 0
    const released = (isStatic ? RELEASED + owner : 'released') + access
    const current = (isStatic ? owner : 'current') + access
    const signature = signatureOf(member)
    if (signature !== undefined)
      return callProbes(`${owner}${access}()`, signature, {
        released: `${released}!`,
        current: `${current}!`,
      })
    if (!ts.isClassDeclaration(declaration)) return []
    const finding = `${owner}${access} no longer provides what it did`
    return [{ finding, code: `let value = ${released}; value = ${current}` }]
  })
}

function signatureOf(member: ts.Node): ts.SignatureDeclaration | undefined {
  if (ts.isMethodSignature(member) || ts.isMethodDeclaration(member)) return member
  const type = ts.isPropertySignature(member) || ts.isPropertyDeclaration(member) ? member.type : undefined
  return type !== undefined && ts.isFunctionTypeNode(type) ? type : undefined
}

/**
 * Makes the same calls of both versions, with and without each optional argument. Assigning one method to the other would
 * miss a narrowed parameter, because TypeScript compares the parameters of methods in both directions.
 */
function callProbes(
  name: string,
  signature: ts.SignatureDeclaration,
  callee: { readonly released: string; readonly current: string },
): Probe[] {
  const { typeParameters = [] } = signature
  const parameters = signature.parameters.map(({ dotDotDotToken, questionToken, type }, at) => {
    const argument = `${dotDotDotToken === undefined ? '' : '...'}argument${at}`
    const isOptional = questionToken !== undefined
    return { argument, isOptional, text: `${argument}${isOptional ? '?' : ''}: ${type!.getText()}` }
  })
  const declared = parameters.map(({ text }) => text)
  const counts = [...parameters.flatMap(({ isOptional }, at) => (isOptional ? [at] : [])), parameters.length]
  const probes = counts.flatMap((count) => {
    const given = parameters.slice(0, count).map(({ argument }) => argument)
    const call = `${typeArguments(typeParameters)}(${given.join(', ')})`
    const [released, current] = [callee.released + call, callee.current + call]
    const calls = { finding: `${name} rejects arguments that it accepted`, code: current }
    if (ts.isConstructorDeclaration(signature)) return [calls]
    // The first probe reports a rejected call, so the others ignore it.
    const results = `let before = ${released}\n// @ts-ignore\nlet after = ${current}\n`
    return [
      calls,
      { finding: `${name} has a wider return type`, code: `${results}before = after` },
      { finding: `${name} has a narrower return type`, code: `${results}after = before` },
    ]
  })
  // A caller such as map() passes further arguments, which a new optional parameter would reject.
  if (!ts.isConstructorDeclaration(signature) && !ts.hasRestParameter(signature))
    probes.push({
      finding: `${name} can no longer be passed as a callback`,
      code: `const callback: (${[...declared, '...others: unknown[]'].join(', ')}) => unknown = ${callee.current}`,
    })
  const head = `${generics(typeParameters)}(${declared.join(', ')})`
  return probes.map(({ finding, code }) => ({ finding, code: `void function ${head} { ${code} }` }))
}

function generics(parameters: readonly ts.TypeParameterDeclaration[]): string {
  return parameters.length === 0 ? '' : `<${parameters.map((one) => one.getText()).join(', ')}>`
}

function typeArguments(parameters: readonly ts.TypeParameterDeclaration[]): string {
  return parameters.length === 0 ? '' : `<${parameters.map(({ name }) => name.text).join(', ')}>`
}
