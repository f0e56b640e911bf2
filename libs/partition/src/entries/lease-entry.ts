import { BrokerError } from '@sluice/domain'
import { BUILD_VERSION, invariant } from '@sluice/foundation'
import { joinEntries } from './join-entries.js'
import { encodeFields, type Field, FieldReader, type Operation } from './lease-fields.js'
import { LEASE_FORMS, type LeaseForm } from './lease-forms.js'

/*
 * The encoding of the Raft log entries that change consumers' leases. `lease-forms.ts` declares the opcodes.
 *
 *     lease     :  8 | operation                     only the opcodes up to 8
 *     leases    : 10 | operation | operation | …
 *     operation : opcode | consumer | fields         the fields of a prefix are followed by: opcode | fields
 */
export const LEASE = 8
export const LEASES = 10
const LEASE_OPCODE_MAX = 8

const BY_KIND = new Map(Object.entries(LEASE_FORMS)) as ReadonlyMap<string, readonly LeaseForm[]>
const FORMS = [...new Set([...BY_KIND.values()].flat())]
const BY_OPCODE = new Map(FORMS.map((form) => [form.opcode, form]))
invariant(
  BY_OPCODE.size === FORMS.length && FORMS.every(({ opcode }) => opcode < 0x80),
  'each lease form has its own opcode, which is a varint of one byte',
)

export function encodeLease(operation: Operation): Uint8Array {
  let first: LeaseForm | undefined
  let fields: readonly Field[] = []
  for (const form of BY_KIND.get(operation.kind)!) {
    const own = form.write(operation)
    if (own === undefined) continue
    fields = first === undefined ? [operation.consumerId, ...own] : [...fields, form.opcode, ...own]
    first ??= form
    if (form.isPrefix !== true) break
  }
  return encodeFields(first!.opcode <= LEASE_OPCODE_MAX ? LEASE : LEASES, first!.opcode, fields)
}

/** Merges entries of one operation each, in order. */
export function joinLeases(entries: readonly Uint8Array[]): Uint8Array {
  if (entries.length === 1 && entries[0]![0] === LEASES) return entries[0]!
  const bytes = joinEntries(entries, 1, 1)
  bytes[0] = LEASES
  return bytes
}

/** @throws BrokerError CORRUPT_BATCH, UNSUPPORTED_VERSION */
export function decodeLeases(bytes: Uint8Array): readonly Operation[] {
  return new EntryReader(bytes, 0).entry()
}

class EntryReader extends FieldReader {
  entry(): readonly Operation[] {
    const kind = this.u8()
    const opcode = this.u8()
    const operations = [this.operation(opcode, this.number())]
    if (kind === LEASES) while (!this.isAtEnd) operations.push(this.operation(this.u8(), this.number()))
    else if (opcode > LEASE_OPCODE_MAX)
      this.reject(`of kind ${kind} has a lease operation with opcode ${opcode}`)
    if (!this.isAtEnd)
      this.reject(`of ${this.buffer.length} bytes has the wrong size for its lease operation`)
    return operations
  }

  operation(opcode: number, consumerId: number, skippedCount = 0): Operation {
    const form = BY_OPCODE.get(opcode)
    if (form === undefined)
      throw new BrokerError(
        'UNSUPPORTED_VERSION',
        `a lease operation with opcode ${opcode} was written by a later version than ${BUILD_VERSION}: start the later version`,
        { component: 'broker', outcome: 'no' },
      )
    return form.read(this, consumerId, skippedCount)
  }
}
