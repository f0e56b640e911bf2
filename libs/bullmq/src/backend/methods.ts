type Method = (...args: unknown[]) => Promise<unknown>

/** Returns the public methods of a part of the backend, bound to it, so that they can be copied to another object. */
export function methodsOf<Part extends object>(
  part: Part,
  wrap = (method: Method) => method,
): Pick<Part, keyof Part> {
  const methods = part as Record<string, Method>
  const names = Object.getOwnPropertyNames(Object.getPrototypeOf(part)).filter(
    (name) => name !== 'constructor',
  )
  return Object.fromEntries(names.map((name) => [name, wrap(methods[name]!.bind(part))])) as Part
}
