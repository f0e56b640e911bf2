import { types } from 'node:util'
import {
  CANCEL_FOR_ONE_GROUP,
  DECIDING_OPTIONS,
  type DecidingOptions,
  type Rule,
  ORDINARY_WORDS,
  SHARED_OPTIONS,
} from './deciding-options.js'
import type { WarningCode } from './warning-code.js'

export interface OptionNames {
  /** The method's name for the warning, such as `work()`. */
  readonly method: string
  readonly known: ReadonlySet<string>
  /** Option names of other libraries, each with advice on what to use instead. */
  readonly hints: Readonly<Record<string, string>>
  /** Set if programs spread table rows into the options, so that an invalid job option causes only a warning. */
  readonly isRow?: true
  /** Creates the error for a rejected option. Default: a `TypeError`. */
  readonly toError?: (message: string) => Error
}

type Values = Readonly<Record<string, unknown>>

/** Keeps a program that passes arbitrary objects as options from filling memory or the terminal. */
const WARNINGS_MAX = 100
/** The maximum edit distance of a suggestion. */
const TYPOS_MAX = 2

const VERDICTS_MAX = 1000

/** Advice for the settings of a queue, in every method that has no hint of its own for them. */
const QUEUE_HINTS: Readonly<Record<string, string>> = {
  removeOnComplete: 'Use queue(topic).create({ retentionAckedMs }).',
  retentionAckedMs: 'Use queue(topic).create({ retentionAckedMs }).',
  removeOnFail: 'Use queue(topic).create({ deadLetterRetentionMs }).',
  deadLetterRetentionMs: 'Use queue(topic).create({ deadLetterRetentionMs }).',
  globalConcurrency:
    "Use work(topic, { order: 'fair', keyConcurrency }, handler), on a topic with one partition whose jobs have no key.",
}

const warned = new Set<string>()
/** Caches `ruleFor`, because every message of a stream may have the same unknown option. */
const verdicts = new Map<string, Rule | undefined>()

/**
 * Rejects an unknown option that decides when or how often a job runs, or which jobs are affected. Any other causes one
 * process warning.
 * @throws TypeError, or the result of `names.toError`
 */
export function checkUnknownOptions(options: object, names: OptionNames): void {
  for (const name in options) if (!names.known.has(name)) checkUnknown(name, options as Values, names)
}

function checkUnknown(name: string, options: Values, names: OptionNames): void {
  const value = options[name]
  if (value === undefined) return
  const { method, toError = TypeError } = names
  const deciding = DECIDING_OPTIONS[method]
  if (deciding !== undefined && value !== null) {
    const problem = `${method} has no option "${name}".`
    if (verdicts.size >= VERDICTS_MAX) verdicts.clear()
    if (!verdicts.has(problem)) verdicts.set(problem, ruleFor(name, deciding, names))
    const [advice, , scope] = verdicts.get(problem) ?? []
    const decides = Boolean(value) || deciding.ignoresFalsy !== true || scope === 'anyValue'
    if (advice !== undefined && decides && deciding.isHarmless?.(name, value, options) !== true) {
      // As in `{ ...row, deliverAt: row.run_at }`.
      const isApplied = [...names.known].some(
        (own) => isSame(options[own], value) && advice.includes(`"${own}"`),
      )
      if (!isApplied) throw toError(`${problem} ${advice}`)
    }
  }
  warnOnce(`${method} ignores the unknown option "${name}".`, () => adviceFor(name, names))
}

function isSame(own: unknown, other: unknown): boolean {
  const [a, b] = [own, other].map((value) => (types.isDate(value) ? value.getTime() : value))
  if (typeof a === 'number' && typeof b === 'string') return a === Date.parse(b) || a === Number(b)
  return a === b || (typeof b === 'number' && a === String(b))
}

/** Like `rejectUnknownOptions`, for a method to which a program may pass options that select nothing. */
export function rejectUnknownSelectors(options: object, names: OptionNames): void {
  rejectUnknownOptions(
    Object.fromEntries(Object.entries(options).filter(([name]) => !SHARED_OPTIONS.has(name))),
    names,
  )
  checkUnknownOptions(options, names)
}

/** For a method that would apply to other jobs than the caller meant, if it ignored an option. @throws TypeError */
export function rejectUnknownOptions(options: object, names: OptionNames): void {
  for (const [name, value] of Object.entries(options))
    if (!names.known.has(name) && value !== undefined)
      throw new TypeError(`${names.method} has no option "${name}". ${adviceFor(name, names)}`)
}

/**
 * Rejects `false` in place of `{ forAllGroups: false }`. Other values that are not objects are ignored, because a
 * program may pass a reason, or use the method as a callback.
 * @throws TypeError
 */
export function checkCancelArgument(method: string, options: unknown): void {
  if (options === false)
    throw new TypeError(`The options of ${method} must be an object, not false. ${CANCEL_FOR_ONE_GROUP}`)
}

/** Emits a process warning about an option, unless one with the same `key` has been emitted before. */
export function warnOnce(
  problem: string,
  advice: () => string,
  {
    code = 'SLUICE_UNKNOWN_OPTION',
    key = problem,
  }: { readonly code?: WarningCode; readonly key?: string } = {},
): void {
  if (warned.has(key) || warned.size >= WARNINGS_MAX) return
  warned.add(key)
  process.emitWarning(`${problem} ${advice()}`, { type: 'SluiceWarning', code })
}

/** Returns `undefined` for a harmless option. */
function ruleFor(name: string, { rules }: DecidingOptions, { known }: OptionNames): Rule | undefined {
  const plain = plainOf(name)
  const [closest] = rules
    .flatMap((rule) =>
      rule[1].split(/\s+/).map((option) => ({ rule, option, typos: typosBetween(plain, plainOf(option)) })),
    )
    .filter(({ option, typos }) => typos === 0 || (typos === 1 && mayBeTypo(plain, option, known)))
    .sort((a, b) => a.typos - b.typos)
  if (closest === undefined) return undefined
  const { rule, option } = closest
  return known.has(option) ? [`Did you mean "${option}"?`, option, rule[2]] : rule
}

function mayBeTypo(plain: string, option: string, known: ReadonlySet<string>): boolean {
  if (ORDINARY_WORDS.has(plain)) return false
  // A different first letter usually makes another word, as in "relay" and "delay".
  return known.has(option) || (option.length >= 5 && plainOf(option).startsWith(plain.charAt(0)))
}

function plainOf(name: string): string {
  return name.replaceAll(/[_.-]/g, '').toLowerCase()
}

function adviceFor(name: string, { known, hints }: OptionNames): string {
  if (Object.hasOwn(hints, name)) return hints[name]!
  if (Object.hasOwn(QUEUE_HINTS, name)) return QUEUE_HINTS[name]!
  if (known.size === 0) return 'It has no options.'
  const plain = plainOf(name)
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
