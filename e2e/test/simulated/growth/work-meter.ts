import { Task } from '@sluice/foundation'
import { PairTree } from '@sluice/partition'
import { countOf, TrafficMeter } from '../../../src/simulation/network/traffic-meter.js'
import type { SimulatedBroker } from '../../../src/simulation/simulated-broker.js'
import { currentWorld } from '../../../src/simulation/world/world.js'

/** The work of a cluster. No count depends on the operation, so the meter also measures those that it has never seen. */
export interface Work {
  /** The frames of a broker's RPC connections, and their size. */
  rpcFrames: number
  rpcBytes: number
  /** The calls of a broker's database, and the size of their results. */
  queries: number
  readBytes: number
  /** The steps of all tasks, such as the offsets that a scan visits. */
  taskSteps: number
  /** The lookups in the indexes of leases and cancellations, and the entries that those return. */
  indexEntries: number
}

type Method = (this: unknown, ...args: unknown[]) => unknown

export class WorkMeter {
  /** Create the meter before the cluster starts. */
  readonly #traffic = new TrafficMeter(currentWorld().network)

  async during(broker: SimulatedBroker, action: () => Promise<unknown>): Promise<Work> {
    const work = { rpcFrames: 0, rpcBytes: 0, queries: 0, readBytes: 0, taskSteps: 0, indexEntries: 0 }
    broker.database.onResult = (result) => {
      work.queries++
      work.readBytes += sizeOf(result)
    }
    const restores = [
      observe(Task.prototype, 'isDue', (result, [steps = 1]) => {
        work.taskSteps += steps as number
        return result
      }),
      ...methodsOf(PairTree.prototype).map((name) =>
        observe(PairTree.prototype, name, (result) => {
          work.indexEntries += 1 + (Array.isArray(result) ? result.length : 0)
          return isGenerator(result) ? counting(result, () => work.indexEntries++) : result
        }),
      ),
    ]
    try {
      const { frames, bytes } = countOf(await this.#traffic.during(action), broker.name, 'RPC')
      return { ...work, rpcFrames: frames, rpcBytes: bytes }
    } finally {
      broker.database.onResult = undefined
      for (const restore of restores) restore()
    }
  }
}

/** Passes each result of a method through `onResult`. Returns a function that restores the method. */
function observe(
  prototype: object,
  name: string,
  onResult: (result: unknown, args: unknown[]) => unknown,
): () => void {
  const methods = prototype as Record<string, Method>
  const original = methods[name]!
  methods[name] = function (...args) {
    return onResult(original.apply(this, args), args)
  }
  return () => void (methods[name] = original)
}

function methodsOf(prototype: object): string[] {
  return Object.entries(Object.getOwnPropertyDescriptors(prototype)).flatMap(([name, { value }]) =>
    typeof value === 'function' && name !== 'constructor' ? name : [],
  )
}

function isGenerator(value: unknown): value is Generator {
  return Object.prototype.toString.call(value) === '[object Generator]'
}

function* counting(items: Generator, onItem: () => void): Generator {
  for (const item of items) {
    onItem()
    yield item
  }
}

function sizeOf(value: unknown): number {
  if (typeof value === 'string') return value.length
  if (ArrayBuffer.isView(value)) return value.byteLength
  if (typeof value !== 'object' || value === null) return 8
  const parts = Symbol.iterator in value ? [...(value as Iterable<unknown>)] : Object.values(value)
  return parts.reduce((sum: number, part) => sum + sizeOf(part), 0)
}
