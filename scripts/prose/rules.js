/** The house phrases that the prose check rejects, each with the term that readers search for. */

/** @type {ReadonlyArray<readonly [pattern: string, replacement: string]>} */
const PHRASES = [
  ['(un)?answer(s|ed|ing)?', 'response, respond, return'],
  ['(?<!connections? (is |are |was )?)refus(e|es|ed|ing|al|als)', 'reject'],
  ['by (itself|themselves)', 'automatically, separately'],
  ['for good(?! [a-z]+s\\b)|for ever', 'permanently, forever'],
  ['whoever|somebody|nobody', 'the client, the worker, no broker'],
  ['(comes?|came|coming|delivered) again', 'is redelivered'],
  ['(tried|tries|trying) again', 'retry'],
  ['(gives?|given|gave|giving) back', 'nack, requeue, release, return'],
  ['resting', 'backing off'],
  ['(goes|go|going|went) on(?! (to|the|a|an)\\b)', 'continue, resume'],
  ['under way', 'in flight, in progress'],
  ['make even', 'rebalance'],
  ['patience', 'timeout'],
  ['(messages|calls|requests|entries|records) a second', 'throughput, msg/s, per second'],
  ['processor time', 'CPU time'],
  ['(?<!Bull )boards?', 'dashboard'],
  ['look(s|ed|ing)? after', 'manage'],
  ['call(s|ed|ing)? off', 'cancel'],
  ['mend(s|ed|ing)?', 'fix, repair'],
  ['(stands?|stood|standing) still', 'stall'],
  ['travels? together', 'are batched'],
  ['order of time', 'timestamp order'],
  ['founders?', 'bootstrap member'],
  ['try numbers?', 'attempt'],
  ['run ids?', 'idempotency key'],
]

/** A phrase may continue on the next line of a comment. */
const GAP = '(?:[ ]|\\s*\\n[\\s*/#]*)'

/** @typedef {{ readonly pattern: RegExp, readonly advice: string }} Rule */

/** @type {readonly Rule[]} */
export const RULES = [
  ...PHRASES.map(([pattern, replacement]) => ({
    pattern: new RegExp(`(?<![\\w-])(${pattern.replaceAll(' ', GAP)})(?![\\w-])`, 'gi'),
    advice: `write: ${replacement}`,
  })),
  { pattern: /\b(TODO|FIXME|TBD|XXX)\b|[Ll]orem ipsum/g, advice: 'replace the placeholder' },
  { pattern: /(?<=^\/\*\*[\s*]*)(Of|Where)\b/g, advice: 'say what the thing is or does' },
]
