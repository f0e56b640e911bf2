import { recordStartFrom } from './batch-slice.js'
import { ByteReader } from './byte-reader.js'
import { fieldsOf, type FilterJson, filterOf } from './message-filter.js'
import { readBatchHeader, type RecordData } from './record-batch.js'

/** The parts of a message that a filter examines. */
export interface FilteredFields {
  readonly key: Uint8Array | null
  readonly headers?: Readonly<Record<string, string>> | undefined
}

interface Field {
  /** Names the field for users. */
  readonly label: string
  /** `undefined` for the key. */
  readonly name: string | undefined
  readonly header: Uint8Array | undefined
  readonly isNegated: boolean
  readonly patterns: readonly { readonly bytes: Uint8Array; readonly isPrefix: boolean }[]
}

/**
 * @param mismatch the first field that rejects the message, such as `header "type"`, or `undefined` if it matches
 * @returns false to end the scan
 */
type Visit = (offset: number, mismatch: string | undefined, sizeBytes: number) => boolean

/** Compares the keys and headers of encoded records with a filter, without decoding them. */
export class FilterMatcher {
  readonly #fields: readonly Field[]

  constructor(filter: FilterJson) {
    this.#fields = fieldsOf(filterOf(filter)).map(({ header, isNegated, patterns }) => ({
      label: header === undefined ? 'key' : `header ${JSON.stringify(header)}`,
      name: header,
      header: header === undefined ? undefined : Buffer.from(header),
      isNegated,
      patterns: patterns.map((pattern) =>
        typeof pattern === 'string'
          ? { bytes: Buffer.from(pattern), isPrefix: false }
          : { bytes: Buffer.from(pattern.prefix), isPrefix: true },
      ),
    }))
  }

  /** Visits the batch's messages in the offset range [from, to). @throws BrokerError CORRUPT_BATCH */
  scan(batch: Uint8Array, from: number, to: number, visit: Visit): void {
    const header = readBatchHeader(batch)
    const reader = new ByteReader(batch, recordStartFrom(batch, header, from), batch.length)
    while (reader.position < batch.length) {
      const sizeBytes = reader.varint()
      reader.byte()
      reader.varlong()
      const offset = header.baseOffset + reader.varint()
      if (offset >= to || !visit(offset, this.#readMismatch(batch, reader), sizeBytes)) return
    }
  }

  /** Returns `undefined` if the message matches, or if the batch has none at this offset. */
  mismatchAt(batch: Uint8Array, offset: number): string | undefined {
    let found: string | undefined
    this.scan(batch, offset, offset + 1, (_offset, mismatch) => {
      found = mismatch
      return false
    })
    return found
  }

  /** Tests a message that is in no record batch yet. */
  matches({ key, headers = {} }: FilteredFields): boolean {
    return this.#matches(key, (name) => (Object.hasOwn(headers, name) ? Buffer.from(headers[name]!) : null))
  }

  matchesRecord({ key, headers }: RecordData): boolean {
    return this.#matches(key, (name) => headers.findLast((header) => header.key === name)?.value ?? null)
  }

  #matches(key: Uint8Array | null, headerOf: (name: string) => Uint8Array | null): boolean {
    return this.#fields.every((field) => {
      const value = field.name === undefined ? key : headerOf(field.name)
      return (value !== null && hasPattern(field, value, 0, value.length)) !== field.isNegated
    })
  }

  /** Reads a record from its key to its end. */
  #readMismatch(batch: Uint8Array, reader: ByteReader): string | undefined {
    const fields = this.#fields
    const keyLength = reader.varint()
    const keyStart = reader.span(keyLength)
    reader.span(reader.varint())
    // Each field has a bit, so that the last of several headers with one name decides.
    let found = 0
    for (let left = reader.varint(); left > 0; left--) {
      const nameLength = reader.varint()
      const nameStart = reader.span(nameLength)
      const length = reader.varint()
      const start = reader.span(length)
      for (let i = 0; i < fields.length; i++) {
        const field = fields[i]!
        if (field.header?.length !== nameLength || !startsWith(batch, nameStart, field.header)) continue
        found = hasPattern(field, batch, start, length) ? found | (1 << i) : found & ~(1 << i)
      }
    }
    for (let i = 0; i < fields.length; i++) {
      const field = fields[i]!
      const isFound =
        field.header === undefined ? hasPattern(field, batch, keyStart, keyLength) : (found & (1 << i)) !== 0
      if (isFound === field.isNegated) return field.label
    }
    return undefined
  }
}

/** @param length −1 for null, which no pattern matches */
function hasPattern({ patterns }: Field, batch: Uint8Array, start: number, length: number): boolean {
  for (const { bytes, isPrefix } of patterns)
    if ((isPrefix ? length >= bytes.length : length === bytes.length) && startsWith(batch, start, bytes))
      return true
  return false
}

function startsWith(batch: Uint8Array, start: number, prefix: Uint8Array): boolean {
  for (let i = 0; i < prefix.length; i++) if (batch[start + i] !== prefix[i]) return false
  return true
}
