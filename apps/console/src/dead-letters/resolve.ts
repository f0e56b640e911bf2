import { ApiFailure, at, request } from '../api.js'
import { count, counted } from '../text.js'
import type { Letter } from './letter.js'

export type Verb = 'Retry' | 'Discard'

/** The errors that concern only one dead letter. After any other error, the remaining requests would fail too. */
const LETTER_ERRORS = ['OFFSET_OUT_OF_RANGE', 'INVALID_REQUEST', 'CONSUMER_NOT_FOUND', 'TOPIC_NOT_FOUND']

interface Run {
  readonly topic: string
  readonly verb: Verb
  readonly letters: readonly Letter[]
  readonly isStopped: () => boolean
  readonly onResolved: (letter: Letter) => void
}

/**
 * Retries or discards dead letters with one request each, so that the outcome of each is known.
 * @returns a report that counts only what the cluster confirmed
 * @throws ApiFailure with that report and the last error, if any request failed
 */
export async function resolveLetters({ topic, verb, letters, isStopped, onResolved }: Run): Promise<string> {
  const path = at('topics', topic, verb === 'Retry' ? 'redrive' : 'discard')
  const failures: ApiFailure[] = []
  let [resolved, republished] = [0, 0]
  // The oldest dead letter of a partition is the cheapest to remove.
  for (const letter of letters.toSorted((a, b) => a.message.offset - b.message.offset)) {
    if (isStopped()) break
    const { partition, offset } = letter.message
    try {
      const response = await request<{ readonly republished?: number }>('POST', path, { partition, offset })
      resolved++
      republished += response.republished ?? 0
      onResolved(letter)
    } catch (error) {
      if (!(error instanceof ApiFailure)) throw error
      failures.push(error)
      if (!LETTER_ERRORS.includes(error.code)) break
    }
  }
  const untried = letters.length - resolved - failures.length
  const report = [
    `${verb === 'Retry' ? 'Retried' : 'Discarded'} ${count(resolved)} of ${lettersOf(letters.length)}.`,
    ...(republished === 0 ? [] : [`Republished to the whole topic: ${count(republished)}.`]),
    ...(untried === 0 ? [] : [`Not attempted: ${count(untried)}.`]),
  ].join(' ')
  const last = failures.at(-1)
  if (last === undefined) return report
  throw new ApiFailure(
    last.code,
    `${report} Failed: ${count(failures.length)}. The last error: ${last.message}`,
  )
}

export function lettersOf(size: number): string {
  return counted(size, 'dead letter')
}
