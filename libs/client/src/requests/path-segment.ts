import { shown } from '../shown.js'
import { invalidMessage } from '../sluice-error.js'

/**
 * Encodes a topic name or an id as one segment of a URL path.
 * @param name what the text is, for the error message
 */
export function segmentOf(text: unknown, name: string): string {
  // A URL parser would remove these segments, and the request would reach another route.
  if (typeof text === 'string' && !/^\.{0,2}$/.test(text) && text.isWellFormed())
    return encodeURIComponent(text)
  throw invalidMessage(`the ${name} must be a non-empty string other than "." and "..", not ${shown(text)}`)
}
