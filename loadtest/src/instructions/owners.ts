import { pathToFileURL } from 'node:url'

export interface StackFrame {
  readonly url: string
  readonly functionName: string
}

/** The simulated network, disk, database and random numbers, and the load generator. */
const SCAFFOLDING = /^(?:e2e|loadtest)\/|\/testing\/|^libs\/foundation\/dist\/random\.js/

/**
 * Returns the function to which a cost is charged, as `file function`, or undefined if it belongs to the simulator.
 * Node's own functions are charged to their caller, except for the HTTP server, which the simulated socket calls.
 *
 * @param stack the innermost frame first
 * @param rootUrl the checkout's URL, with a final slash
 */
export function ownerOf(stack: readonly StackFrame[], rootUrl: string): string | undefined {
  const frame = stack.find(({ url }) => /^(?:file:|\/|node:_http)/.test(url))
  if (frame === undefined) return undefined
  const url = frame.url.startsWith('/') ? pathToFileURL(frame.url).href : frame.url
  if (url.startsWith('file:') && !url.startsWith(rootUrl)) return undefined
  const file = url.replace(rootUrl, '')
  return SCAFFOLDING.test(file) ? undefined : `${file} ${frame.functionName || '(anonymous)'}`
}
