import { DEAD_LETTER_HEADERS, LEASE_EXPIRED_ERROR } from './dead-letter-origin.js'
import { dedupKeyOf } from './dedup-key.js'
import { previewOf } from './value-preview.js'
import type { ScheduledMessage } from './scheduled-message.js'
import { FilterMatcher } from './filter-matcher.js'
import { type FilterJson, filterOf } from './message-filter.js'
import type { RecordData } from './record-batch.js'
import { TextMatcher } from './text-matcher.js'

/** A job matches if it meets every given criterion. */
export interface JobSearch {
  readonly key?: string | undefined
  /** A `FilterJson`. */
  readonly filter?: string | undefined
  readonly dedupKey?: string | undefined
  readonly text?: string | undefined
  /** A part of the job's value, name, dedup key or error. */
  readonly search?: string | undefined
}

interface JobErrors {
  readonly state: string
  readonly error?: string | undefined
  readonly lastError?: string | undefined
}

/** Decides the part of a search that depends on a job's errors. */
export type ErrorTest = (job: JobErrors) => boolean

/** Returns true if the search examines more of a message than its key. */
export function searchesContent({ filter, dedupKey, text, search }: JobSearch): boolean {
  return (filter ?? dedupKey ?? text ?? search) !== undefined
}

/** Returns the start of the header `name`, or else of `type`. */
export function jobNameOf(
  headerOf: (name: string) => Uint8Array | string | null | undefined,
): string | undefined {
  const name = [headerOf('name'), headerOf('type')].find((value) => (value?.length ?? 0) > 0)
  return name ? previewOf(typeof name === 'string' ? Buffer.from(name) : name) : undefined
}

export function recordNameOf({ headers }: RecordData): string | undefined {
  return jobNameOf((name) => headers.findLast(({ key }) => key === name)?.value)
}

/** Its generators are steps for `Task.run`. */
export class SearchMatcher {
  readonly #key: Buffer | undefined
  readonly #filter: FilterMatcher | undefined
  readonly #filtersError: boolean
  readonly #dedupKey: string | undefined
  readonly #text: TextMatcher | undefined
  readonly #search: { readonly text: string; readonly inValue: TextMatcher } | undefined

  constructor({ key, filter, dedupKey, text, search }: JobSearch) {
    this.#key = key === undefined ? undefined : Buffer.from(key)
    this.#filter = filter === undefined ? undefined : new FilterMatcher(filter as FilterJson)
    this.#filtersError =
      filter !== undefined &&
      filterOf(filter as FilterJson).headers?.[DEAD_LETTER_HEADERS.error] !== undefined
    this.#dedupKey = dedupKey
    this.#text = text === undefined ? undefined : new TextMatcher(text)
    this.#search = search === undefined ? undefined : { text: search, inValue: new TextMatcher(search) }
  }

  /**
   * Searches a job's message. The job's status can change meanwhile, so the caller reads it afterwards.
   * @returns a test if the job's errors decide
   */
  *matchesRecord(record: RecordData): Generator<number, boolean | ErrorTest> {
    if (!this.#hasKey(record.key)) return false
    if (this.#dedupKey !== undefined && this.#dedupKey !== dedupKeyOf(record)) return false
    if (!this.#filtersError && this.#filter?.matchesRecord(record) === false) return false
    if (this.#text !== undefined && !(yield* this.#text.matches(record.value))) return false
    const isFound = yield* this.#contains(record.value, () => [recordNameOf(record), dedupKeyOf(record)])
    if (isFound && !this.#filtersError) return true
    return ({ state, error, lastError }) => {
      const failure = state === 'failed' ? (error ?? LEASE_EXPIRED_ERROR) : undefined
      if (this.#filtersError && !this.#filter!.matchesRecord(withFailure(record, failure))) return false
      return isFound || this.#isInAny([failure ?? error, lastError])
    }
  }

  *matchesDelayed({
    key,
    value,
    details,
  }: Pick<ScheduledMessage, 'key' | 'value' | 'details'>): Generator<number, boolean> {
    return (
      this.#hasKey(key) &&
      (this.#dedupKey === undefined || this.#dedupKey === details.dedupKey) &&
      this.#filter?.matches({ key, headers: details.headers }) !== false &&
      (this.#text === undefined || (yield* this.#text.matches(value))) &&
      (yield* this.#contains(value, () => [jobNameOf((name) => details.headers?.[name]), details.dedupKey]))
    )
  }

  #hasKey(key: Uint8Array | null): boolean {
    return this.#key === undefined || (key !== null && this.#key.equals(key))
  }

  *#contains(
    value: Uint8Array | null,
    otherTexts: () => readonly (string | undefined)[],
  ): Generator<number, boolean> {
    if (this.#search === undefined) return true
    return this.#isInAny(otherTexts()) || (yield* this.#search.inValue.matches(value))
  }

  #isInAny(texts: readonly (string | undefined)[]): boolean {
    return texts.some((text) => text?.includes(this.#search!.text))
  }
}

/** To a filter, a message that is itself a dead letter keeps its own error, because the last header with a name decides. */
function withFailure(record: RecordData, failure: string | undefined): RecordData {
  if (failure === undefined) return record
  const header = { key: DEAD_LETTER_HEADERS.error, value: Buffer.from(failure) }
  return { ...record, headers: [header, ...record.headers] }
}
