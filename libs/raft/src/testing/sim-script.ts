import type { Conditions } from './conditions.js'
import { type Decision, formatDecision, parseDecision, ScriptError } from './decision.js'

/** A run that is defined by its list of decisions instead of by a seed. */
export interface SimScript {
  /** Seed for the random delays and losses that are not decisions. */
  readonly seed: number
  readonly nodeCount: number
  readonly groupCount: number
  readonly conditions: Conditions
  /** Virtual time at which all faults are healed, in milliseconds. */
  readonly healAtMs: number
  /** The decisions, ordered by time. */
  readonly decisions: readonly Decision[]
}

/** Formats a script as two header lines, followed by one line per decision. */
export function formatScript(script: SimScript): string {
  const { seed, nodeCount, groupCount, healAtMs, conditions, decisions } = script
  return [
    `seed ${seed} nodes ${nodeCount} groups ${groupCount} heal ${healAtMs}`,
    `conditions ${JSON.stringify(conditions)}`,
    ...decisions.map(formatDecision),
  ].join('\n')
}

/** @throws ScriptError */
export function parseScript(text: string): SimScript {
  const lines = text.split('\n').filter((line) => line.trim() !== '' && !line.startsWith('#'))
  const head = /^seed (\d+) nodes (\d+) groups (\d+) heal ([\d.]+)$/.exec(lines[0] ?? '')
  if (head === null)
    throw new ScriptError('the first line of a script must give its seed, nodes, groups and heal time')
  const json = /^conditions (\{.*\})$/.exec(lines[1] ?? '')
  if (json === null) throw new ScriptError('the second line of a script must give its conditions')
  const [seed, nodeCount, groupCount, healAtMs] = head.slice(1).map(Number) as [
    number,
    number,
    number,
    number,
  ]
  return {
    seed,
    nodeCount,
    groupCount,
    healAtMs,
    conditions: JSON.parse(json[1]!) as Conditions,
    decisions: lines.slice(2).map(parseDecision),
  }
}
