import { completed, OPTION_KINDS } from './option-sets.js'
import { type OptionKind, OPTIONS } from './options.js'

type Pair = readonly [string, string]

export const OPTION_NAMES = OPTION_KINDS.flatMap((kind) =>
  Object.keys(OPTIONS[kind]).map((name) => `${kind}.${name}`),
)

/**
 * The pairs of features (options and commands) that a seed has used. Two options of one kind count if one accepted
 * request had both. Other features count if they were used on the same topic.
 */
export class UsedPairs {
  readonly #inRequests = new Set<string>()
  readonly #byTopic = new Map<string, readonly string[]>()

  add(topic: string, features: readonly string[]): void {
    if (features.length === 0) return
    for (const pair of pairsOf(features)) this.#inRequests.add(nameOf(pair))
    this.#byTopic.set(topic, [...new Set([...(this.#byTopic.get(topic) ?? []), ...features])])
  }

  list(): readonly string[] {
    const inTopics = [...this.#byTopic.values()]
      .flatMap(pairsOf)
      .filter((pair) => commonKind(pair) === undefined)
    return [...this.#inRequests, ...inTopics.map(nameOf)]
  }
}

export function validPairs(features: readonly string[]): readonly string[] {
  return pairsOf(features)
    .filter((pair) => {
      const kind = commonKind(pair)
      const names = pair.map((feature) => feature.split('.')[1]!)
      return kind === undefined || completed(OPTIONS[kind], names) !== undefined
    })
    .map(nameOf)
}

function pairsOf(features: readonly string[]): readonly Pair[] {
  return features.flatMap((first) =>
    features.filter((second) => first < second).map((second): Pair => [first, second]),
  )
}

function commonKind(pair: Pair): OptionKind | undefined {
  return OPTION_KINDS.find((kind) => pair.every((feature) => feature.startsWith(`${kind}.`)))
}

function nameOf(pair: Pair): string {
  return pair.join(' + ')
}
