import { API } from '@sluice/contracts'
import { verified } from '../failure.js'
import type { Fields, OperationId } from '../http-client.js'
import type { Site } from '../site.js'
import type { CaseLimits, StallCase } from '../stall-case.js'
import type { Data, Fixture } from './topic-data.js'

type FieldsOf = (index: number, data: Data, site: Site) => Fields

/** A path in the response, such as `job.state=failed`. A list counts its items, a number itself, and another value as 1. */
type Evidence = string

export interface HttpOptions extends CaseLimits {
  /** Follows `next` to the last page, after which the evidence must add up to this. */
  readonly total?: (data: Data) => number
  /** The request examines all messages of the data, so those are its items. */
  readonly isScan?: boolean
}

/** A case of an HTTP operation. The data supplies the topic in its path, and the consumer of a consumer's request. */
export function http(
  name: OperationId | `${OperationId}: ${string}`,
  fixture: Fixture,
  fields: Fields | FieldsOf,
  evidence: Evidence,
  { total, isScan = false, ...limits }: HttpOptions = {},
): StallCase {
  const id = name.split(':')[0] as OperationId
  const { path } = API[id]
  return {
    name,
    covers: [id],
    ...limits,
    async prepare(site, requestCount) {
      const data = await fixture(site, requestCount)
      const implied = {
        ...(path.includes('{topic}') && { topic: data.topic }),
        ...(/^\/(consumer\/(?!register)|size)/.test(path) && data.member),
      }
      // The requests are built in advance, so that a burst leaves at once.
      const requests = Array.from({ length: requestCount }, (_, index) => ({
        ...implied,
        ...(typeof fields === 'function' ? fields(index, data, site) : fields),
      }))
      const run = async (index: number): Promise<number> => {
        let count = 0
        let after: unknown
        do {
          const response = (await site.http.send(id, { ...requests[index], after })) as Fields
          count += countOf(response, evidence)
          after = response['next']
        } while (after !== undefined && after !== null && (total !== undefined || count === 0))
        verified(count, total?.(data))
        return isScan ? data.count : count
      }
      return { run, scheduledTopic: data.hasSchedule && data.topic }
    },
  }
}

export function countOf(response: unknown, evidence: Evidence): number {
  const [path, expected] = evidence.split('=') as [string, string?]
  // A star sums the evidence over a list.
  const [list, each] = evidence.split('.*.') as [string, string?]
  if (each !== undefined)
    return ((valueAt(response, list) ?? []) as unknown[]).reduce<number>(
      (sum, item) => sum + countOf(item, each),
      0,
    )
  const value = valueAt(response, path)
  if (expected !== undefined) return Number(String(value) === expected)
  if (Array.isArray(value)) return value.length
  if (typeof value === 'number') return /(_id|Id|offset|_at)$/.test(path) ? 1 : value
  return Number(Boolean(value))
}

function valueAt(response: unknown, path: string): unknown {
  return path.split('.').reduce((parent, name) => (parent as Fields | undefined)?.[name], response)
}

export const ALL = { total: ({ count }: Data) => count }
/** One request uses up all the data. */
export const ALONE = { burstMax: 0 }
/** A request or its response has megabytes. */
export const LARGE = { burstMax: 32 }
