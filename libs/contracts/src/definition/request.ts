import { isDeciding, isDryRun, isSelector } from '../deciding-fields.js'
import {
  invalidField,
  RequestFields,
  retryAdviceFor,
  shown,
  shownName,
  TOPIC_SPELLINGS_ALL,
} from '../request-fields.js'
import { type Fields, namesOf, readFields, type ValuesOf } from './fields.js'

export interface RequestParts {
  readonly params?: unknown
  readonly query?: unknown
  readonly body?: unknown
}

/** The documented fields of a request, and the parser that turns a request into what its handler needs. */
export interface RequestDefinition<Request> {
  readonly params?: Fields
  readonly query?: Fields
  /** The forms that the body can have. Most operations have one. */
  readonly bodies?: readonly { readonly title?: string; readonly fields: Fields }[]
  readonly isBodyOptional?: boolean
  /** @throws BrokerError INVALID_REQUEST */
  readonly parse: (parts: RequestParts) => Request
}

const PLACES = ['query', 'body'] as const

/** The query string and the body are ignored. */
export const NO_FIELDS: RequestDefinition<undefined> = { parse: () => undefined }

/**
 * Returns a request's JSON body, or else its query. It serves GET operations to which clients of the earlier system
 * send their fields in a body.
 */
export const bodyOrQuery = ({ body, query }: RequestParts): unknown => body ?? query

/**
 * Rejects a field that the route would ignore, if it decides when, how often or which, or if `matters` says so. That includes a
 * field with different values in the query and the body. Released programs may send other fields there, or repeat those that are read.
 * @param input what the route reads
 * @returns `input`
 * @throws BrokerError INVALID_REQUEST
 */
export function rejectUnread(
  parts: RequestParts,
  input: unknown,
  matters?: (name: string) => boolean,
): unknown {
  for (const place of PLACES) {
    const part = parts[place]
    if (part === input || typeof part !== 'object' || part === null) continue
    if (Array.isArray(part) || ArrayBuffer.isView(part)) continue
    for (const [name, value] of Object.entries(part)) {
      // A bare `?dry_run` asks for one.
      if (value === null || (value === '' && !isDryRun(name)) || name in Object(parts.params)) continue
      if (!isDeciding(name) && matters?.(name) !== true) continue
      const read = readValue(name, input)
      if (read === undefined)
        throw invalidField(
          shownName(name),
          `is in the ${place}, where this route does not read it${retryAdviceFor(name)}`,
        )
      if (!isSame(value, read))
        throw invalidField(
          shownName(name),
          `is ${shown(value)} in the ${place}, but ${shown(read)} in the ${place === 'query' ? 'body' : 'query'}; send it only once`,
        )
    }
  }
  return input
}

function readValue(name: string, input: unknown): unknown {
  const fields = Object(input) as Record<string, unknown>
  const spellings: readonly string[] = TOPIC_SPELLINGS_ALL.some((one) => one === name)
    ? [name, ...TOPIC_SPELLINGS_ALL]
    : [name]
  return spellings.map((one) => fields[one]).find((value) => value !== undefined && value !== null)
}

/** A query has only strings, and repeats a name for a list. */
function isSame(a: unknown, b: unknown): boolean {
  const textOf = (value: unknown): string =>
    JSON.stringify([value].flat().map((item) => (typeof item === 'string' ? item : JSON.stringify(item))))
  return a === b || textOf(a) === textOf(b)
}

interface Declaration<Params extends Fields, Others extends Fields> {
  readonly params?: Params
  /** An operation declares `query` or `body`, not both. */
  readonly query?: Others
  readonly body?: Others
  /** Selects what the fields are read from. The default is the body or the query, whichever declares them. */
  readonly input?: (parts: RequestParts) => unknown
  /** Field names that are accepted, but neither documented nor parsed. */
  readonly tolerated?: readonly string[]
  /** Set if the operation affects everything that its fields do not exclude, so that no selector may be ignored. */
  readonly isBulk?: true
}

/** An empty set of fields, for an operation that declares no path parameters, or no query and no body. */
// oxlint-disable-next-line typescript/no-generated-empty-object-type -- it is only intersected with other fields
type NoFields = Readonly<Record<never, never>>

/**
 * Derives the validation of a request from its fields.
 * @param toRequest checks the rules that concern several fields, and builds the request for the handler
 */
export function validated<Request, Params extends Fields = NoFields, Others extends Fields = NoFields>(
  { params, query, body, input, tolerated = [], isBulk }: Declaration<Params, Others>,
  toRequest: (values: ValuesOf<Params> & ValuesOf<Others>, input: RequestFields) => Request,
): RequestDefinition<Request> {
  const fields: Fields = body ?? query ?? {}
  const names = new Set([...namesOf(fields), ...tolerated])
  const matters = (name: string): boolean => names.has(name) || (isBulk === true && isSelector(name))
  const paramNames = new Set(namesOf(params ?? {}))
  const inputOf =
    input ??
    ((parts: RequestParts) => (body !== undefined ? parts.body : query !== undefined ? parts.query : {}))
  return {
    ...(params === undefined ? {} : { params }),
    ...(query === undefined ? {} : { query }),
    ...(body === undefined ? {} : { bodies: [{ fields: body }] }),
    isBodyOptional: inputOf({}) !== undefined && !Object.values(fields).some(({ isRequired }) => isRequired),
    parse(parts) {
      const read = inputOf(parts)
      const given = new RequestFields(read, names)
      rejectUnread(parts, read, matters)
      const values = {
        ...(params === undefined ? {} : readFields(params, new RequestFields(parts.params, paramNames))),
        ...readFields(fields, given),
      }
      return toRequest(values as ValuesOf<Params> & ValuesOf<Others>, given)
    },
  }
}
