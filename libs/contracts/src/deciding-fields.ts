/* The request fields that must not be ignored, because they decide when or how often a job runs, or which jobs are affected. */

const DELAY =
  /^(x?delay.*|deliver(at|after|in)|(run|send|start|scheduled?)(at|after)|notbefore|countdown|eta)$/
const EXPIRY = /^(expir.*|.*ttl(ms|seconds)?|timetolive|deadline)$/
const ATTEMPTS =
  /^((max(imum)?|num)?(attempts|tries|retries)(max)?|(max|no)?retry|retry(limit|max|count|attempts|policy|strategy)|max(re)?deliver(ies|ycount|yattempts)?|deliveriesmax|x?deliverylimit|maxreceivecount)$/
const BACKOFF = /^(backoff.*|retry(delay.*|backoff.*|jitter|intervals?))$/
/** Other routes tolerate these, because a gateway may use `key` for its own purposes. */
const SELECTORS = /^(all|keys?|states|(job)?ids?|limit|before|after|older(than)?|contains|text|reason)$/
const OTHERS =
  /^((start|end)(at|date)|every(ms)?|cron|tz|timezone|visibilitytimeout|group(id)?|filter|state|partition|offset|dedup.*|scheduleid|dryrun)$/

/** The spellings of other systems, with the fields that a route may have instead. */
const ALTERNATIVES: readonly (readonly [RegExp, readonly string[]])[] = [
  [DELAY, ['delay_ms', 'deliver_at', 'start_at']],
  [EXPIRY, ['expires_in_ms', 'expires_at']],
  [ATTEMPTS, ['max_deliveries']],
  [BACKOFF, ['retry_delay_ms']],
  [/^startdate$/, ['start_at']],
  [/^enddate$/, ['end_at']],
  [/^tz$/, ['time_zone']],
]

export function isDeciding(name: string): boolean {
  const plain = plainOf(name)
  return [DELAY, EXPIRY, ATTEMPTS, BACKOFF, OTHERS].some((pattern) => pattern.test(plain))
}

/** Returns whether a field would narrow a request that affects many jobs. */
export function isSelector(name: string): boolean {
  return SELECTORS.test(plainOf(name))
}

export function isDryRun(name: string): boolean {
  return plainOf(name) === 'dryrun'
}

/** Returns the setting of a consumer group that a field for retries stands for. */
export function retrySettingOf(name: string): 'max_deliveries' | 'retry_delay_ms' | undefined {
  const plain = plainOf(name)
  return ATTEMPTS.test(plain) ? 'max_deliveries' : BACKOFF.test(plain) ? 'retry_delay_ms' : undefined
}

/** Returns the valid fields that an unknown one probably stands for. */
export function alternativesTo(name: string, allowed: ReadonlySet<string>): readonly string[] {
  const plain = plainOf(name)
  const respelt = [...allowed].filter((field) => plainOf(field) === plain)
  if (respelt.length > 0) return respelt
  return (
    ALTERNATIVES.find(([pattern]) => pattern.test(plain))?.[1].filter((field) => allowed.has(field)) ?? []
  )
}

function plainOf(name: string): string {
  return name.slice(0, 64).replaceAll(/[_-]/g, '').toLowerCase()
}
