import type { ActorType, HealthCheck } from '../entities/entities.js'
import type { Packing } from './packed-rows.js'

const POOL_SIZE_MAX = 4096
const SILENCE = /^silent for [1-9]\d{0,14} ms$/

/** Packs producers or consumers. Those that differ only in id and creation time share the row of the first. */
export function registrationPacking<
  Row extends { readonly id: number; readonly createdAt: number },
>(): Packing<Row, Row> {
  const shared = pool<Row>()
  return {
    numberCount: 1,
    pack: (row) => ({
      common: shared(JSON.stringify({ ...row, id: 0, createdAt: 0 }), row),
      numbers: [row.createdAt],
    }),
    unpack: (id, first, numbers, at) =>
      first.id === id && first.createdAt === numbers[at] ? first : { ...first, id, createdAt: numbers[at]! },
  }
}

/** Packs health records. The usual reason of a dead client is stored as its number of milliseconds. */
export function healthPacking(type: ActorType): Packing<HealthCheck, string | number> {
  const shared = pool<string>()
  return {
    numberCount: 3,
    pack: ({ lastSeenAt, status, since, reason }) => ({
      common: SILENCE.test(reason)
        ? parseInt(reason.slice('silent for '.length), 10)
        : shared(reason, reason),
      numbers: [lastSeenAt, status === 'alive' ? 1 : 0, since],
    }),
    unpack: (id, reason, numbers, at) => ({
      type,
      id,
      lastSeenAt: numbers[at]!,
      status: numbers[at + 1] === 1 ? 'alive' : 'dead',
      since: numbers[at + 2]!,
      reason: typeof reason === 'number' ? `silent for ${reason} ms` : reason,
    }),
  }
}

/** Returns a function that replaces a value with a recent one that had the same key. */
function pool<Value>(): (key: string, value: Value) => Value {
  const values = new Map<string, Value>()
  return (key, value) => {
    const known = values.get(key)
    if (known !== undefined) return known
    if (values.size === POOL_SIZE_MAX) values.clear()
    values.set(key, value)
    return value
  }
}
