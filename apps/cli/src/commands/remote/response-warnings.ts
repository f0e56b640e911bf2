/** Returns a line for each warning in a response of the cluster. */
export function responseWarnings(response: Readonly<Record<string, unknown>>): readonly string[] {
  const warnings = (response['warnings'] ?? []) as readonly { readonly message: string }[]
  return warnings.map(({ message }) => `Warning: ${message}`)
}
