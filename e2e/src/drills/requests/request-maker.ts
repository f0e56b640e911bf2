import * as fc from 'fast-check'
import type { Operation } from './api-document.js'
import { Draw } from './draw.js'
import { exampleOf, type Fields, FieldMaker, type FieldMakerParts } from './field-maker.js'

/** A `valid` request matches the schema, but may refer to missing resources or combine mutually exclusive fields. */
const KINDS = ['valid', 'valid', 'valid', 'nearly valid', 'nearly valid', 'invalid'] as const

export interface MadeRequest {
  readonly kind: (typeof KINDS)[number]
  readonly operation: Operation
  /** Differs from the operation's method when the request tests an unsupported method. */
  readonly method: string
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: Buffer | undefined
  /** The fields of the query and the body. */
  readonly fields: Fields
}

export interface RequestMakerParts extends FieldMakerParts {
  readonly operations: readonly Operation[]
  readonly adminKey: string
}

/** Operations that are chosen more often, because other operations need their results. */
const FREQUENT = [
  'registerProducer',
  'registerConsumer',
  'produce',
  'produce',
  'produce',
  'consumeByBody',
  'consumeByBody',
]
const METHODS = ['GET', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS', 'HEAD']
const JSON_TYPES = ['application/json', 'application/json; charset=utf-8', 'Application/JSON']
const OTHER_TYPES = [
  'text/plain',
  'application/x-www-form-urlencoded',
  'application/json; charset=latin1',
  'x',
]
const ACCEPTS = ['*/*', 'application/json', 'application/problem+json', 'text/event-stream', 'text/html', 'x']
/** Headers that the document does not mention. Their values are generated as single lines of ASCII. */
const OTHER_HEADERS = [
  'x-request-id',
  'traceparent',
  'accept-encoding',
  'origin',
  'referer',
  'x-forwarded-for',
]
const lines = fc.string({ unit: 'grapheme-ascii', maxLength: 250 })

/** Generates requests from the OpenAPI document. The same seed and the same responses give the same requests. */
export class RequestMaker {
  readonly #parts: RequestMakerParts
  readonly #fields: FieldMaker
  readonly #operations: readonly Operation[]

  constructor(parts: RequestMakerParts) {
    this.#parts = parts
    this.#fields = new FieldMaker(parts)
    const { operations } = parts
    this.#operations = [
      ...operations,
      ...FREQUENT.flatMap((id) => operations.filter((one) => one.operationId === id)),
    ]
  }

  make(seed: number): MadeRequest {
    const draw = new Draw(seed)
    const operation = draw.oneOf(this.#operations)
    const kind = draw.oneOf(KINDS)
    const { path, query, body } = this.#fields.make(operation, draw, { isSpoilt: kind === 'nearly valid' })
    const isWhole = kind !== 'invalid'
    const bytes = body === undefined ? undefined : Buffer.from(JSON.stringify(body))
    const method = isWhole || draw.chance(0.7) ? operation.method : this.#otherMethod(operation, draw)
    return {
      kind,
      operation,
      method,
      url: urlOf(operation, path, query),
      headers: this.#headers(operation, draw, { hasBody: bytes !== undefined, isWhole }),
      body: isWhole ? bytes : brokenBody(bytes, draw),
      fields: { ...query, ...body },
    }
  }

  /** Returns the documented example of an operation, in which `values` replace the fields of the same name. */
  example(operation: Operation, values: Fields): MadeRequest {
    const { path, query, body } = exampleOf(operation, values)
    const type = body === undefined ? {} : { 'content-type': 'application/json' }
    return {
      kind: 'valid',
      operation,
      method: operation.method,
      url: urlOf(operation, path, query),
      headers: { authorization: `Bearer ${this.#parts.adminKey}`, ...type },
      body: body === undefined ? undefined : Buffer.from(JSON.stringify(body)),
      fields: { ...query, ...body },
    }
  }

  #otherMethod({ path }: Operation, draw: Draw): string {
    const taken = this.#parts.operations.filter((one) => one.path === path).map((one) => one.method)
    return draw.oneOf(METHODS.filter((method) => !taken.includes(method)))
  }

  #headers(
    { parameters }: Operation,
    draw: Draw,
    { hasBody, isWhole }: { readonly hasBody: boolean; readonly isWhole: boolean },
  ): Record<string, string> {
    const { adminKey, known } = this.#parts
    const headers: Record<string, string> = {}
    if (draw.chance(0.95)) headers['authorization'] = `Bearer ${adminKey}`
    else if (draw.chance(0.5)) headers['authorization'] = `Bearer ${draw.oneOf(['x', ...known.keys])}`
    if (hasBody) headers['content-type'] = draw.oneOf(isWhole ? JSON_TYPES : [...JSON_TYPES, ...OTHER_TYPES])
    if (draw.chance(0.3)) headers['accept'] = draw.oneOf(ACCEPTS)
    if (!isWhole && draw.chance(0.1)) headers['content-encoding'] = draw.oneOf(['gzip', 'br', 'x'])
    const names = [
      ...parameters.filter((one) => one.in === 'header').map((one) => one.name),
      ...OTHER_HEADERS,
    ]
    for (const name of names) if (draw.chance(0.05)) headers[name.toLowerCase()] = draw.of(lines).trim()
    return headers
  }
}

function urlOf(operation: Operation, path: Fields, query: Fields): string {
  const search = new URLSearchParams(textsOf(query)).toString()
  return pathWith(operation.path, path) + (search === '' ? '' : `?${search}`)
}

function pathWith(template: string, values: Fields): string {
  return template.replaceAll(/\{(\w+)\}/g, (_, name: string) => {
    const value = values[name] ?? null
    const text = typeof value === 'string' ? value : JSON.stringify(value)
    // An empty segment would select a different route.
    return text === '' ? '%00' : encoded(text)
  })
}

function encoded(text: string): string {
  try {
    return encodeURIComponent(text)
  } catch {
    // The string has a lone surrogate. Send one as invalid UTF-8.
    return '%ED%A0%80'
  }
}

function textsOf(fields: Fields): Record<string, string> {
  return Object.fromEntries(
    Object.entries(fields).flatMap(([name, value]) =>
      value === null || value === undefined
        ? []
        : [[name, typeof value === 'string' ? value : JSON.stringify(value)]],
    ),
  )
}

function brokenBody(body: Buffer | undefined, draw: Draw): Buffer | undefined {
  const whole = body ?? Buffer.from('{}')
  switch (draw.of(fc.nat({ max: 5 }))) {
    case 0:
      return undefined
    case 1:
      return Buffer.alloc(0)
    case 2:
      return whole.subarray(0, whole.length - 1)
    case 3:
      return Buffer.from(draw.of(fc.oneof(fc.json(), fc.string())))
    case 4:
      // The byte 0xff never occurs in UTF-8.
      return Buffer.concat([whole.subarray(0, 1), Buffer.of(0xff), whole.subarray(1)])
    default:
      return whole
  }
}
