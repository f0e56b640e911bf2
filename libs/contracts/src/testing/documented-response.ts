import Value from 'typebox/value'
import { OPERATIONS } from '../api/index.js'

/** Describes how a successful response deviates from its schema. Returns `undefined` if it conforms, or if the path is not part of the API. */
export function undocumented(method: string, url: string, response: unknown): string | undefined {
  const path = url.split('?')[0]!
  const matching = OPERATIONS.filter((one) => one.method === method && isAt(path, one.path))
  // A literal path takes precedence over a path with a parameter.
  const found = matching.find((one) => one.path === path) ?? matching[0]
  if (found === undefined) return undefined
  const schema = found.response
  if (Value.Check(schema, response)) return undefined
  const errors = Value.Errors(schema, response).map(
    ({ instancePath, message }) => `${instancePath} ${message}`,
  )
  return `The response schema of ${found.id} and the response of ${method} ${path} do not agree: ${errors.join('; ')}: ${JSON.stringify(response)}`
}

function isAt(path: string, template: string): boolean {
  return new RegExp(`^${template.replace(/\{[^}]+\}/g, '[^/]+')}$`).test(path)
}
