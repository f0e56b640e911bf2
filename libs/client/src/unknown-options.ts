export interface OptionNames {
  /** The method's name for the error, such as `work()`. */
  readonly method: string
  readonly known: ReadonlySet<string>
  /** Option names of other libraries, each with advice on what to use instead. */
  readonly hints: Readonly<Record<string, string>>
  /** Creates the error for a rejected option. Default: a `TypeError`. */
  readonly toError?: (message: string) => Error
}

/** The maximum edit distance of a suggestion. */
const TYPOS_MAX = 2

export const CANCEL_FOR_ONE_GROUP = 'To cancel a job for one group, use job(receipt, { group }).cancel().'

/** Advice in every method that has no hint of its own for these names. */
const COMMON_HINTS = hintsFor({
  '"maxDeliveries" in work() or publish(), which includes the first attempt': [
    'attempts',
    'maxAttempts',
    'retries',
    'maxRetries',
    'retryLimit',
    'deliveriesMax',
  ],
  '"backoffMs" in work() or publish()': ['backoff'],
  'queue(topic).create({ retentionAckedMs })': ['removeOnComplete', 'retentionAckedMs'],
  'queue(topic).create({ deadLetterRetentionMs })': ['removeOnFail', 'deadLetterRetentionMs'],
  "work(topic, { order: 'fair', keyConcurrency }, handler), on a topic with one partition whose jobs have no key":
    ['globalConcurrency'],
})

/** Maps other libraries' option names to hints of the form `Use <advice>.` */
export function hintsFor(namesByAdvice: Readonly<Record<string, readonly string[]>>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(namesByAdvice).flatMap(([advice, names]) => names.map((name) => [name, `Use ${advice}.`])),
  )
}

/** An option that is `undefined` counts as absent. @throws TypeError, or the result of `names.toError` */
export function rejectUnknownOptions(options: object, names: OptionNames): void {
  const { method, known, toError = TypeError } = names
  for (const name in options)
    if (!known.has(name) && (options as Record<string, unknown>)[name] !== undefined)
      throw toError(`${method} has no option "${name}". ${adviceFor(name, names)}`)
}

/**
 * Rejects `false`, which can only mean a cancellation for one group. Other values that are not objects are ignored, because a
 * program may pass a reason, or use the method as a callback.
 * @throws TypeError
 */
export function checkCancelArgument(method: string, options: unknown): void {
  if (options === false)
    throw new TypeError(`The options of ${method} must be an object, not false. ${CANCEL_FOR_ONE_GROUP}`)
}

function adviceFor(name: string, { known, hints }: OptionNames): string {
  if (Object.hasOwn(hints, name)) return hints[name]!
  if (Object.hasOwn(COMMON_HINTS, name)) return COMMON_HINTS[name]!
  if (known.size === 0) return 'It has no options.'
  const plain = name.replaceAll(/[_.-]/g, '').toLowerCase()
  const [closest] = Array.from(known, (option) => ({
    option,
    typos: typosBetween(plain, option.toLowerCase()),
  }))
    .filter(({ typos }) => typos <= Math.min(TYPOS_MAX, plain.length / 2))
    .sort((a, b) => a.typos - b.typos)
  return closest === undefined
    ? `Its options are ${[...known].join(', ')}.`
    : `Did you mean "${closest.option}"?`
}

/** The edit distance, in which swapping two adjacent letters is one edit. */
function typosBetween(a: string, b: string): number {
  let previous: number[] = []
  let row = Array.from({ length: b.length + 1 }, (_, j) => j)
  for (let i = 0; i < a.length; i++) {
    const next = [i + 1]
    for (let j = 0; j < b.length; j++) {
      const swapped = a[i] === b[j - 1] && a[i - 1] === b[j] ? previous[j - 1]! + 1 : Infinity
      next.push(Math.min(next[j]! + 1, row[j + 1]! + 1, row[j]! + (a[i] === b[j] ? 0 : 1), swapped))
    }
    previous = row
    row = next
  }
  return row[b.length]!
}
