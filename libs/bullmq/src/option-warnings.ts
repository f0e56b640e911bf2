import type { RateLimiterOptions } from 'bullmq'
import { TESTED_VERSION } from './rules/option-table.js'

const SPACING_MS_MAX = 1000
const WARNINGS_MAX = 1000

const warned = new Set<string>()

/**
 * Warns if this version of BullMQ is a newer major or minor release than the tested one, because it can have options
 * that the backend does not know.
 */
export function warnIfUntested(version: string): void {
  const [major = 0, minor = 0] = version.split('.').map(Number)
  const [testedMajor = 0, testedMinor = 0] = TESTED_VERSION.split('.').map(Number)
  if (major > testedMajor || (major === testedMajor && minor > testedMinor))
    warnOnce(
      'SLUICE_BULLMQ_UNTESTED',
      `BullMQ ${version} is newer than ${TESTED_VERSION}, with which this Sluice was tested. Options that were added since then may be ignored. Upgrade Sluice, or avoid those options.`,
    )
}

/**
 * Warns if Sluice's even spacing under a rate limit noticeably delays jobs that Redis would start in one burst. With a
 * `max` of 1, there is no burst.
 */
export function warnIfSpaced(topic: string, { max, duration }: RateLimiterOptions): void {
  if (max > 1 && duration / max > SPACING_MS_MAX)
    warnOnce(
      'SLUICE_BULLMQ_NO_BURST',
      `The rate limit of ${topic} starts one job every ${Number((duration / max / 1000).toFixed(3))} s, whereas Redis starts up to ${max} at once. To allow bursts, remove the limit, and call queue.rateLimit() when the quota is used up.`,
    )
}

function warnOnce(code: string, message: string): void {
  if (warned.has(message) || warned.size >= WARNINGS_MAX) return
  warned.add(message)
  process.emitWarning(message, { type: 'SluiceWarning', code })
}
