/** Messages for any API and version, generated from the tables. */
import * as fc from 'fast-check'
import type { FieldLayout, ScalarKind, Table } from '../src/field.js'
import * as protocol from '../src/index.js'

export const APIS = Object.values<unknown>(protocol).filter(
  (value): value is protocol.Api => typeof value === 'object' && value !== null && 'codecOf' in value,
)

export function versionsOf({ versionMin, versionMax }: protocol.Api): number[] {
  return Array.from({ length: versionMax - versionMin + 1 }, (_, index) => versionMin + index)
}

/** Joins encoded chunks and removes the size prefix. */
export function frameOf(chunks: readonly Uint8Array[]): Buffer {
  return Buffer.concat(chunks).subarray(4)
}

export function decodeAnyRequest<Request>(api: protocol.Api<Request>, frame: Uint8Array): Request {
  return protocol.decodeRequest(api, protocol.readRequestHeader(frame), frame)
}

const buffer = (minLength: number) => fc.uint8Array({ minLength }).map((bytes) => Buffer.from(bytes))
const integer = (bits: number) => fc.integer({ min: -(2 ** (bits - 1)), max: 2 ** (bits - 1) - 1 })

const ARBITRARY: Record<ScalarKind, fc.Arbitrary<unknown>> = {
  boolean: fc.boolean(),
  int8: integer(8),
  int16: integer(16),
  int32: integer(32),
  int64: fc.maxSafeInteger(),
  bigInt64: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
  uuid: fc.bigInt({ min: 0n, max: 2n ** 128n - 1n }).map((bits) => bits.toString(16).padStart(32, '0')),
  string: fc.string({ unit: fc.constantFrom('a', '.', '\0', 'é', '語', '🌊', 'long'.repeat(40)) }),
  bytes: buffer(0),
  batches: fc.array(buffer(1), { maxLength: 1 }),
}

/** Generates messages in their decoded form: a field that the version lacks has its default. */
export function arbitraryMessage(table: Table, version: number): fc.Arbitrary<Record<string, unknown>> {
  const fields = Object.entries(table).map(([name, { layout }]) => {
    if (!hasField(layout, version)) return [name, fc.constant(layout.defaultValue)] as const
    const value = arbitraryValue(layout, version)
    return [name, version >= layout.nullableVersionMin ? fc.option(value) : value] as const
  })
  return fc.record(Object.fromEntries(fields), { noNullPrototype: true })
}

function arbitraryValue({ type }: FieldLayout, version: number): fc.Arbitrary<unknown> {
  if (type.kind === 'struct') return arbitraryMessage(type.table, version)
  if (type.kind === 'array') return fc.array(arbitraryValue(type.element, version), { maxLength: 3 })
  return ARBITRARY[type.kind]
}

/**
 * Returns a message with exactly the fields of the version. Neighbouring fields differ, so a decoder that confuses
 * two of them is noticed. An int16 is always a known error code, and record batches are left out.
 */
export function sampleMessage(table: Table, version: number): Record<string, unknown> {
  let count = 0
  const sampleStruct = (fields: Table): Record<string, unknown> =>
    Object.fromEntries(
      Object.entries(fields)
        .filter(([, { layout }]) => hasField(layout, version) && layout.type.kind !== 'batches')
        .map(([name, { layout }]) => [name, sampleValue(layout)]),
    )
  const sampleValue = ({ type }: FieldLayout): unknown => {
    if (type.kind === 'struct') return sampleStruct(type.table)
    if (type.kind === 'array') return [sampleValue(type.element), sampleValue(type.element)]
    count++
    return {
      boolean: count % 2 === 0,
      int8: count % 100,
      int16: 1 + (count % 30),
      int32: 100_000 + count,
      int64: 2 ** 40 + count,
      bigInt64: 2n ** 62n + BigInt(count),
      uuid: String(count).padStart(32, 'c'),
      string: `é-${1000 + count}`,
      bytes: Buffer.from([count, 0xff]),
      batches: [],
    }[type.kind]
  }
  return sampleStruct(table)
}

/** Lists the scalars of a message with the name of their field, as strings that do not depend on their type. */
export function scalarsOf(value: unknown, name = ''): (readonly [name: string, value: string])[] {
  if (ArrayBuffer.isView(value)) return [[name, Buffer.from(value as Uint8Array).toString('hex')]]
  if (Array.isArray(value)) return value.flatMap((element) => scalarsOf(element, name))
  if (typeof value === 'object' && value !== null)
    return Object.entries(value).flatMap(([field, member]) => scalarsOf(member, field))
  return [[name, String(value).replace(/^(\w{8})-(\w{4})-(\w{4})-(\w{4})-/, '$1$2$3$4')]]
}

function hasField({ versionMin, versionMax }: FieldLayout, version: number): boolean {
  return versionMin <= version && version <= versionMax
}
