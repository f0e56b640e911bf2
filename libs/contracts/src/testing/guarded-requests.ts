import { openApiDocument } from '../openapi.js'
import { TOPIC_SPELLINGS_ALL } from '../request-fields.js'

/** A sample request for testing an operation's access control. Its ids deliberately refer to nothing that exists. */
export interface GuardedRequest {
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
  /** The path as the OpenAPI document writes it. */
  readonly template: string
  readonly url: string
  readonly body: object | undefined
  /** A scope that allows the request. */
  readonly scope: string
  /**
   * Access key scopes that must not allow the request, even in combination: every other action on its topic, and every
   * action on other topics.
   */
  readonly wrongScopes: readonly string[]
  /**
   * Variants of the request that pass its fields in every possible way, such as in the query or the body. None may
   * succeed with `wrongScopes`.
   */
  readonly variants: readonly Variant[]
}

interface Variant {
  readonly url: string
  readonly body: object | undefined
  /** The request lacks the topic that its scope depends on, so it may be rejected as invalid instead of forbidden. */
  readonly mayBeInvalid: boolean
}

interface Operation {
  readonly security?: readonly { readonly key?: readonly string[] }[]
  readonly requestBody?: object
}

const PARAMETERS: Readonly<Record<string, string>> = { broker_id: '77', group: 'nobody', key_id: '77' }
/** A topic that the test's under-privileged access key may use, unlike the topic under test. */
const OWN_TOPIC = 'other.mine'

/** Returns a request about `topic` for every operation of the OpenAPI document that needs a particular scope. */
export function guardedRequests(topic: string): readonly GuardedRequest[] {
  const paths = openApiDocument('0')['paths'] as Record<string, Record<string, Operation>>
  return Object.entries(paths).flatMap(([template, operations]) =>
    Object.entries(operations).flatMap(([method, { security, requestBody }]) => {
      const needs = security?.flatMap(({ key = [] }) => key) ?? []
      const scopes = needs.map((need) => need.replace('{topic}', topic))
      const [scope] = scopes
      if (scope === undefined) throw new Error(`${method} ${template} declares no scope`)
      if (scope === 'any') return []
      const path = template.replaceAll(/\{(\w+)\}/g, (_, name: string) => PARAMETERS[name] ?? topic)
      const isForTopic = needs.some((need) => need.endsWith('{topic}'))
      const hasTopicField = isForTopic && !template.includes('{topic}')
      const hasBody = requestBody !== undefined
      const others = [
        'view',
        `publish:${topic}`,
        `consume:${topic}`,
        ...(isForTopic ? [] : [`admin:${topic}`]),
      ]
      return {
        method: method.toUpperCase() as GuardedRequest['method'],
        template,
        url: hasTopicField && !hasBody ? `${path}?topic_name=${topic}` : path,
        body: hasBody ? (hasTopicField ? { topic_name: topic } : {}) : undefined,
        scope,
        wrongScopes: ['admin:other.*', ...others.filter((other) => !scopes.includes(other))],
        variants: variantsOf(path, topic, { hasTopicField, hasBody }),
      }
    }),
  )
}

function variantsOf(
  path: string,
  topic: string,
  { hasTopicField, hasBody }: { readonly hasTopicField: boolean; readonly hasBody: boolean },
): readonly Variant[] {
  // The load balancer uses a different code path for a URL with a trailing slash or a percent-escape.
  const escaped = `/%${path.charCodeAt(1).toString(16)}${path.slice(2)}`
  const named = [
    ...TOPIC_SPELLINGS_ALL.flatMap((field) => [
      { url: `${path}?${field}=${topic}`, body: undefined },
      { url: path, body: { [field]: topic } },
    ]),
    ...[`${path}/`, escaped].flatMap((spelt) => [
      { url: `${spelt}?topic=${topic}`, body: undefined },
      { url: spelt, body: { topic } },
    ]),
    // Naming a topic that the key allows must not authorise access to the other topic.
    { url: `${path}?topic=${OWN_TOPIC}`, body: { topic } },
    { url: `${path}?topic_name=${topic}&topic=${OWN_TOPIC}`, body: undefined },
    { url: path, body: { topic_name: OWN_TOPIC, topic } },
  ]
  const unnamed = [
    { url: path, body: undefined },
    { url: path, body: {} },
    { url: `${path}?topic=${topic}`, body: {} },
    { url: `${path}?topic=${topic}&topic=${OWN_TOPIC}`, body: undefined },
    { url: path, body: { topic: [topic] } },
  ]
  return [
    // A route that documents no body may ignore one.
    ...named.map((variant) => ({
      ...variant,
      mayBeInvalid: hasTopicField && !hasBody && variant.body !== undefined,
    })),
    ...unnamed.map((variant) => ({ ...variant, mayBeInvalid: hasTopicField })),
  ]
}
