import { messageOf, SerialQueue, Task } from '@sluice/foundation'
import { ErrorCode } from '@sluice/kafka-protocol'
import type { TopicInfo } from '@sluice/metadata'
import { RE2JS } from 're2js'
import { KafkaError } from '../kafka-errors.js'

export const PATTERN_LIMITS = {
  lengthMax: 1024,
  instructionsMax: 2000,
  /** Work is a pattern's instructions times the characters of the topic names, which is RE2's worst case. */
  workMax: 1_000_000_000,
  cacheBytesMax: 16 * 1024 * 1024,
} as const

/** Compiling expands counted repetitions, so their size must be bounded beforehand. */
const EXPANDED_LENGTH_MAX = 10_000
/** This much work takes as long as one step of a task. */
const STEP_WORK = 25
const ENTRY_BYTES = 2 * PATTERN_LIMITS.lengthMax
const REFERENCE_BYTES = 8

interface Topics {
  /** Returns a number that changes whenever the topics do. */
  readonly version: () => number
  readonly all: () => readonly TopicInfo[]
}

interface Matches {
  readonly version: number
  /** Raft group ids only rise, so a topic whose first partition has a higher one has not been tested yet. */
  readonly highestId: number
  readonly names: readonly string[]
}

/** Resolves subscriptions by regular expression in linear time, and tests each topic once per cached pattern. */
export class TopicPatterns {
  readonly #topics: Topics
  /** By pattern, the least recently used first. */
  readonly #cache = new Map<string, Matches>()
  /** A running pattern can take 8 MiB, so each tenant runs one search at a time. */
  readonly #searches = new SerialQueue<string>()
  #cacheBytes = 0

  constructor(topics: Topics) {
    this.#topics = topics
  }

  /** Returns the sorted names that match as a whole. @throws KafkaError INVALID_REGULAR_EXPRESSION */
  async match(
    pattern: string,
    { tenant, signal }: { readonly tenant: string; readonly signal: AbortSignal },
  ): Promise<readonly string[]> {
    const cached = this.#current(pattern)
    if (cached !== undefined) return cached
    return this.#searches.runFor(tenant, async () => {
      signal.throwIfAborted()
      return (
        this.#current(pattern) ??
        this.#remember(
          pattern,
          await this.#search(pattern, new Task('Kafka topic patterns', { owner: tenant })),
        )
      )
    })
  }

  #current(pattern: string): readonly string[] | undefined {
    const known = this.#cache.get(pattern)
    return known?.version === this.#topics.version() ? this.#remember(pattern, known) : undefined
  }

  async #search(pattern: string, task: Task): Promise<Matches> {
    await task.yield()
    const known = this.#cache.get(pattern)
    const version = this.#topics.version()
    const matched = new Set(known?.names)
    const names: string[] = []
    const untested: string[] = []
    let highestId = 0
    for (const { name, partitions } of this.#topics.all()) {
      const id = partitions[0]!.groupId
      highestId = Math.max(highestId, id)
      if (matched.has(name)) names.push(name)
      else if (id > (known?.highestId ?? 0)) untested.push(name)
    }
    const added =
      known === undefined || untested.length > 0 ? await this.#filter(compile(pattern), untested, task) : []
    return { version, highestId, names: [...names, ...added].sort() }
  }

  async #filter(expression: RE2JS, names: readonly string[], task: Task): Promise<string[]> {
    const workOf = (name: string): number => name.length * expression.programSize()
    if (names.reduce((sum, name) => sum + workOf(name), 0) > PATTERN_LIMITS.workMax)
      throw invalid('is too complex for the number of topics. Simplify it.')
    const matched: string[] = []
    for (const name of names) {
      if (task.isDue(workOf(name) / STEP_WORK)) await task.yield()
      if (expression.matches(name)) matched.push(name)
    }
    return matched
  }

  #remember(pattern: string, matches: Matches): readonly string[] {
    this.#forget(pattern)
    this.#cache.set(pattern, matches)
    this.#cacheBytes += bytesOf(matches)
    for (const oldest of this.#cache.keys()) {
      if (this.#cacheBytes <= PATTERN_LIMITS.cacheBytesMax) break
      this.#forget(oldest)
    }
    return matches.names
  }

  #forget(pattern: string): void {
    const matches = this.#cache.get(pattern)
    if (matches !== undefined) this.#cacheBytes -= bytesOf(matches)
    this.#cache.delete(pattern)
  }
}

function bytesOf({ names }: Matches): number {
  return ENTRY_BYTES + REFERENCE_BYTES * names.length
}

function compile(pattern: string): RE2JS {
  const { lengthMax, instructionsMax } = PATTERN_LIMITS
  if (pattern.length > lengthMax) throw invalid(`has ${pattern.length} characters. Use at most ${lengthMax}.`)
  // Case folding of large Unicode classes takes hundreds of milliseconds.
  if (/[^ -~]|\\[pP]|\\x\{/.test(pattern))
    throw invalid('has Unicode characters or classes. Use ASCII, as topic names do.')
  let expression: RE2JS | undefined
  try {
    if (expandedLength(pattern) <= EXPANDED_LENGTH_MAX) expression = RE2JS.compile(pattern)
  } catch (error) {
    throw invalid(`is not valid RE2 syntax: ${messageOf(error)}`)
  }
  if (expression === undefined || expression.programSize() > instructionsMax)
    throw invalid('is too complex. Use fewer counted repetitions.')
  return expression
}

/** Returns an upper bound. A count after a group, or after a quotation that may be empty, can repeat all that precedes it. */
function expandedLength(pattern: string): number {
  let added = 0
  for (const { 1: closing, 2: min, 3: max, index } of pattern.matchAll(/(\)|\\E)?\{(\d+),?(\d*)\}/g)) {
    const copies = Math.max(Number(min), Number(max), 1) - 1
    added += copies * (closing === undefined ? 1 : index + added)
  }
  return pattern.length + added
}

function invalid(problem: string): KafkaError {
  return new KafkaError(ErrorCode.INVALID_REGULAR_EXPRESSION, `The subscription's pattern ${problem}`)
}
