import { BrokerError } from '@sluice/domain'
import { shown } from '../request-fields.js'

/** `admin` includes `publish` and `consume`. */
const VERBS = ['publish', 'consume', 'admin'] as const
type Verb = (typeof VERBS)[number]

/**
 * The scope that an operation requires: `view`, an action on the topic that the request names, or `admin` on the whole
 * cluster. A key's scopes have the same form, with a topic name or a prefix followed by `*` in place of `{topic}`.
 * Every valid key satisfies `any`.
 */
export type Need = 'any' | 'view' | 'admin:*' | `${Verb}:{topic}`

const SCOPE = /^(?:view|(publish|consume|admin):(\*|[A-Za-z0-9._-]{1,200}\*?))$/

/** @throws BrokerError INVALID_REQUEST */
export function toScope(value: unknown, field = 'scopes'): string {
  if (typeof value === 'string' && SCOPE.test(value)) return value
  throw new BrokerError(
    'INVALID_REQUEST',
    `${shown(value)} is not a valid scope; use view, or one of ${VERBS.join(', ')} with a topic name or prefix, such as publish:orders or consume:orders.*`,
    { field },
  )
}

/** Splits a scope for topics into its parts. Returns `undefined` for any other scope. */
export function parseScope(scope: string): { readonly verb: Verb; readonly pattern: string } | undefined {
  const [, verb, pattern] = SCOPE.exec(scope) ?? []
  return verb === undefined ? undefined : { verb: verb as Verb, pattern: pattern! }
}

class TopicSet {
  readonly #names = new Set<string>()
  readonly #starts: string[] = []

  add(pattern: string): void {
    if (pattern.endsWith('*')) this.#starts.push(pattern.slice(0, -1))
    else this.#names.add(pattern)
  }

  has(topic: string): boolean {
    return this.#names.has(topic) || this.#starts.some((start) => topic.startsWith(start))
  }

  get patterns(): readonly string[] {
    return [...this.#names, ...this.#starts.map((start) => `${start}*`)]
  }

  get hasAll(): boolean {
    return this.#starts.includes('')
  }
}

/** The parsed scopes of a key or token. */
export class Grants {
  readonly #views: boolean
  readonly #topics = { publish: new TopicSet(), consume: new TopicSet(), admin: new TopicSet() }

  /** @param scopes unknown scopes, such as those of a later version, allow nothing */
  constructor(scopes: readonly string[]) {
    for (const scope of scopes) {
      const parsed = parseScope(scope)
      if (parsed !== undefined) this.#topics[parsed.verb].add(parsed.pattern)
    }
    this.#views = scopes.includes('view') || this.#topics.admin.hasAll
  }

  /** @param topics the topics that the request names. A topic scope needs at least one, and must allow all of them. */
  allow(need: Need, topics: readonly string[]): boolean {
    switch (need) {
      case 'any':
        return true
      case 'view':
        return this.#views
      case 'admin:*':
        return this.#topics.admin.hasAll
      case 'publish:{topic}':
        return topics.length > 0 && topics.every((topic) => this.mayPublish(topic))
      case 'consume:{topic}':
        return topics.length > 0 && topics.every((topic) => this.#mayConsume(topic))
      case 'admin:{topic}':
        return topics.length > 0 && topics.every((topic) => this.#topics.admin.has(topic))
    }
  }

  /** Returns the topic names and prefixes that satisfy a topic scope, and none for any other scope. */
  topicPatterns(need: Need): readonly string[] {
    const verb = VERBS.find((one) => need === `${one}:{topic}`)
    return verb === undefined ? [] : [...this.#topics[verb].patterns, ...this.#topics.admin.patterns]
  }

  mayPublish(topic: string): boolean {
    return this.#topics.publish.has(topic) || this.#topics.admin.has(topic)
  }

  #mayConsume(topic: string): boolean {
    return this.#topics.consume.has(topic) || this.#topics.admin.has(topic)
  }
}
