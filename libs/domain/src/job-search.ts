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
  /** A part of the job's value, name, dedup key or error. It needs the feature `jobSearch`. */
  readonly search?: string | undefined
}

interface JobErrors {
  readonly state: string
  readonly error?: string | undefined
  readonly lastError?: string | undefined
}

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

export class SearchMatcher {
  /** True if a job's errors can decide, so that `matchesRecord` does not suffice. */
  readonly needsError: boolean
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
    this.needsError = this.#filtersError || search !== undefined
  }

  matchesRecord(record: RecordData, errors: readonly (string | undefined)[] = []): boolean {
    return (
      this.#hasKey(record.key) &&
      (this.#dedupKey === undefined || this.#dedupKey === dedupKeyOf(record)) &&
      this.#filter?.matchesRecord(record) !== false &&
      this.#text?.matches(record.value) !== false &&
      this.#contains(record.value, () => [recordNameOf(record), dedupKeyOf(record), ...errors])
    )
  }

  /** To a filter, a message that is itself a dead letter keeps its own error, because the last header with a name decides. */
  matchesJob(record: RecordData, { state, error, lastError }: JobErrors): boolean {
    if (state !== 'failed') return this.matchesRecord(record, [error, lastError])
    const failure = error ?? LEASE_EXPIRED_ERROR
    const headers = this.#filtersError
      ? [{ key: DEAD_LETTER_HEADERS.error, value: Buffer.from(failure) }, ...record.headers]
      : record.headers
    return this.matchesRecord({ ...record, headers }, [failure, lastError])
  }

  matchesDelayed({ key, value, details }: Pick<ScheduledMessage, 'key' | 'value' | 'details'>): boolean {
    return (
      this.#hasKey(key) &&
      (this.#dedupKey === undefined || this.#dedupKey === details.dedupKey) &&
      this.#filter?.matches({ key, headers: details.headers }) !== false &&
      this.#text?.matches(value) !== false &&
      this.#contains(value, () => [jobNameOf((name) => details.headers?.[name]), details.dedupKey])
    )
  }

  #hasKey(key: Uint8Array | null): boolean {
    return this.#key === undefined || (key !== null && this.#key.equals(key))
  }

  #contains(value: Uint8Array | null, otherTexts: () => readonly (string | undefined)[]): boolean {
    if (this.#search === undefined) return true
    const { text, inValue } = this.#search
    return otherTexts().some((other) => other?.includes(text)) || inValue.matches(value)
  }
}
