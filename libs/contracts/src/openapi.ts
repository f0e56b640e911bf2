import { ERROR_CODES, type ErrorCode } from '@sluice/domain'
import { OPERATIONS } from './api/index.js'
import { type Fields, objectSchema, withAliases } from './definition/fields.js'
import type { Operation } from './definition/operation.js'
import { RETRY_RULES } from './definition/retry-rules.js'
import { FAILURE_CONTENT, FAILURE_SCHEMAS } from './failure-schemas.js'
import { PROBLEMS } from './problem.js'

const IDEMPOTENCY_KEY = {
  name: 'Idempotency-Key',
  in: 'header',
  required: false,
  description:
    'A unique id for the request, such as a UUID. A retry with the same idempotency key takes effect only once.',
  schema: { type: 'string', minLength: 1, maxLength: 200 },
}

/**
 * Every response to an access key with a rate limit has the `RateLimit-Policy` and `RateLimit` headers, not only this
 * one.
 */
const RATE_LIMITED = {
  description: 'RATE_LIMITED: the clients of this access key have exceeded its rate limit',
  headers: {
    'RateLimit-Policy': {
      description: 'The quota of requests (`q`) per window of `w` seconds, such as `"key";q=100;w=1`.',
      schema: { type: 'string' },
    },
    RateLimit: {
      description:
        'The requests that are still available (`a`) in the next `w` seconds, such as `"key";a=99;w=1`.',
      schema: { type: 'string' },
    },
    'Retry-After': {
      description: 'Seconds to wait before a retry.',
      schema: { type: 'integer', minimum: 1 },
    },
  },
  content: FAILURE_CONTENT,
}

const SECURITY_SCHEMES = {
  key: {
    type: 'http',
    scheme: 'bearer',
    description: 'An access key. It is only required if the cluster has access control.',
  },
  password: {
    type: 'http',
    scheme: 'basic',
    description:
      'An access key as the password, with any user name. This is for browsers and for clients that only support basic authentication.',
  },
}

/**
 * Returns the public API as an OpenAPI 3.1 document.
 * @param server the base URL of the API; a relative URL is resolved against the document's own URL
 */
export function openApiDocument(version: string, server = 'http://127.0.0.1:8080'): Record<string, unknown> {
  const paths: Record<string, Record<string, unknown>> = {}
  for (const operation of OPERATIONS) {
    const item = (paths[operation.path] ??= {})
    item[operation.method.toLowerCase()] = { operationId: operation.id, ...operationObject(operation) }
  }
  return {
    openapi: '3.1.0',
    info: { title: 'Sluice', version, license: { name: 'Apache-2.0', identifier: 'Apache-2.0' } },
    servers: [{ url: server }],
    paths,
    components: {
      schemas: FAILURE_SCHEMAS,
      responses: { RateLimited: RATE_LIMITED },
      securitySchemes: SECURITY_SCHEMES,
    },
  }
}

function operationObject(operation: Operation): object {
  const { tag, summary, description, scopes, request, response, example = {}, errors = [] } = operation
  const retry = RETRY_RULES[operation.retry]
  const mediaType = operation.transport === 'stream' ? 'text/event-stream' : 'application/json'
  return {
    tags: [tag],
    summary,
    description: `${description}\n\n${retry.description}`,
    parameters: [
      ...parameters('query', request.query, example.query),
      ...parameters('path', request.params, example.params),
      ...(retry.takesIdempotencyKey ? [IDEMPOTENCY_KEY] : []),
      ...Object.entries(operation.headers ?? {}).map(([name, text]) => ({
        name,
        in: 'header',
        required: false,
        description: text,
        schema: { type: 'string' },
      })),
    ],
    security: Object.keys(SECURITY_SCHEMES).flatMap((scheme) =>
      scopes.map((scope) => ({ [scheme]: [scope] })),
    ),
    ...requestBody(operation),
    responses: {
      '200': { description: 'Success', content: { [mediaType]: { schema: response } } },
      ...errorResponses(errors),
      '429': { $ref: '#/components/responses/RateLimited' },
      default: { description: 'An error that any operation can return', content: FAILURE_CONTENT },
    },
  }
}

/** A query parameter is never marked as required, because most operations also accept it in a body or under an alias. */
function parameters(
  place: 'query' | 'path',
  fields: Fields = {},
  examples: Readonly<Record<string, unknown>> = {},
): object[] {
  return withAliases(fields).map(([name, field]) => ({
    name,
    in: place,
    required: place === 'path',
    description: field.description,
    schema: field.default === undefined ? field.schema : { ...field.schema, default: field.default },
    ...(name in examples ? { example: examples[name] } : {}),
  }))
}

function requestBody({ request: { bodies, isBodyOptional = false }, example }: Operation): object {
  if (bodies === undefined) return {}
  const forms = bodies.map(({ fields, ...titled }) => ({ ...titled, ...objectSchema(fields) }))
  const anyOf = isBodyOptional ? [...forms, { type: 'null' }] : forms
  const schema = anyOf.length === 1 ? anyOf[0] : { anyOf }
  return {
    requestBody: {
      required: !isBodyOptional,
      content: { 'application/json': { schema, example: example?.body } },
    },
  }
}

function errorResponses(codes: readonly ErrorCode[]): Record<string, object> {
  const statuses = new Set(codes.map((code) => PROBLEMS[code].status))
  return Object.fromEntries(
    Array.from(statuses, (status) => {
      const here = codes.filter((code) => PROBLEMS[code].status === status)
      const description = here.map((code) => `- \`${code}\`: ${ERROR_CODES[code].summary}`).join('\n')
      return [status, { description, 'x-error-codes': here, content: FAILURE_CONTENT }]
    }),
  )
}
