import { toError } from '@sluice/foundation'
import { isRowFailure, type Stores } from '@sluice/persistence'

export interface Call {
  readonly method: string
  readonly args: unknown
  readonly outcome: unknown
}

type Method = (...args: unknown[]) => Promise<unknown> | AsyncIterable<unknown>

const sorted = (ids: number[]): number[] => ids.toSorted((a, b) => a - b)

/** Removes what the contract leaves open: the order of some results, and the settings of the test's server. */
const SPECIFIED: Readonly<Record<string, (result: never) => unknown>> = {
  'removals.stored': sorted,
  'scheduleIndexes.groupIds': sorted,
  'scheduledMessages.usageByKey': (usage: unknown[]) => new Set(usage),
  probe: (probe: object) => ({ ...probe, settingsOff: undefined, serverId: undefined }),
}

/** Returns stores that append each call, with its result or error, to `calls`. */
export function recorded(stores: Stores, calls: Call[]): Stores {
  async function record(method: string, args: unknown, pending: Promise<unknown>): Promise<unknown> {
    try {
      const result = await pending
      calls.push({ method, args, outcome: comparable(SPECIFIED[method]?.(result as never) ?? result) })
      return result
    } catch (error) {
      const { name, message } = toError(error)
      const text = message.replace(/schedule index \d+/, 'schedule index')
      calls.push({ method, args, outcome: { name, text, isRowFailure: isRowFailure(error) } })
      throw error
    }
  }
  async function* recordEach(
    method: string,
    args: unknown,
    chunks: AsyncIterable<unknown>,
  ): AsyncIterable<unknown> {
    for await (const chunk of chunks) yield record(method, args, Promise.resolve(chunk))
  }
  const wrap = <T extends object>(target: T, prefix: string): T =>
    new Proxy(target, {
      get(_target, key: string) {
        const member: unknown = Reflect.get(target, key)
        if (typeof member !== 'function') return wrap(member as object, `${key}.`)
        return (...args: unknown[]) => {
          const result = (member as Method).apply(target, args)
          return Symbol.asyncIterator in result
            ? recordEach(prefix + key, args, result)
            : record(prefix + key, args, result)
        }
      },
    })
  return wrap(stores, '')
}

/** Returns a deep copy with bytes in hex, and without the random ids of schedule indexes. */
function comparable(value: unknown): unknown {
  if (typeof value === 'bigint') return `${value}n`
  if (typeof value !== 'object' || value === null || value instanceof Set) return value
  if (ArrayBuffer.isView(value)) return Buffer.from(value as Uint8Array).toString('hex')
  if (Array.isArray(value)) return value.map(comparable)
  if ('toJSON' in value) return JSON.stringify(value)
  const entries = value instanceof Map ? [...(value as Map<string, unknown>)] : Object.entries(value)
  const copy = Object.fromEntries(entries.map(([key, field]) => [key, comparable(field)]))
  return 'indexedTo' in copy ? { ...copy, id: undefined } : copy
}
