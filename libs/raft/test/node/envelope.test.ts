import { describe, expect, test } from '@jest/globals'
import { thrownErrors } from '@sluice/foundation/testing'
import * as fc from 'fast-check'
import type { RaftGroupId } from '../../src/core/types.js'
import {
  decodeEnvelope,
  decodeForwarded,
  encodeEnvelope,
  encodeForwarded,
  EnvelopeError,
  U48,
} from '../../src/node/command-envelope.js'
import {
  decodeNodeRequest,
  encodeNodeRequest,
  NodeRequestError,
  NodeRequestKind,
} from '../../src/node/node-request.js'

const u48 = fc.integer({ min: 0, max: U48 - 1 })
const payload = fc.uint8Array({ maxLength: 50 })

describe('a command envelope', () => {
  test('survives a round trip', async () => {
    await fc.assert(
      fc.property(fc.record({ instance: u48, sequence: u48, timeMs: u48, payload }), (envelope) => {
        expect(decodeEnvelope(encodeEnvelope(envelope))).toEqual(envelope)
      }),
    )
  })

  test('with another version or a truncated header is rejected', () => {
    const bytes = encodeEnvelope({ instance: 1, sequence: 2, timeMs: 3, payload: new Uint8Array(0) })
    for (let size = 0; size < bytes.length; size++)
      expect(() => decodeEnvelope(bytes.subarray(0, size))).toThrow(EnvelopeError)
    expect(() => decodeEnvelope(Uint8Array.of(2, ...bytes.subarray(1)))).toThrow(EnvelopeError)
  })
})

describe('forwarded commands', () => {
  const commands = fc.array(fc.record({ sequence: u48, payload }), { maxLength: 10 })

  test('survive a round trip', async () => {
    await fc.assert(
      fc.property(fc.record({ instance: u48, term: u48, commands }), (forwarded) => {
        expect(decodeForwarded(encodeForwarded(forwarded))).toEqual(forwarded)
      }),
    )
  })

  test('that are truncated, or have trailing bytes, are rejected', () => {
    const bytes = encodeForwarded({
      instance: 1,
      term: 2,
      commands: [
        { sequence: 1, payload: Uint8Array.of(1, 2, 3) },
        { sequence: 2, payload: Uint8Array.of(4) },
      ],
    })
    for (let size = 0; size < bytes.length; size++)
      expect(() => decodeForwarded(bytes.subarray(0, size))).toThrow(EnvelopeError)
    expect(() => decodeForwarded(Uint8Array.of(...bytes, 0))).toThrow(EnvelopeError)
  })

  test('with an excessive count are rejected before memory is allocated', () => {
    const bytes = encodeForwarded({ instance: 1, term: 2, commands: [] })
    new DataView(bytes.buffer).setUint32(13, 0xffff_ffff, true)
    expect(() => decodeForwarded(bytes)).toThrow(EnvelopeError)
  })

  test('of random bytes throw only EnvelopeError', async () => {
    const noise = await fc.sample(fc.uint8Array({ maxLength: 100, size: 'max' }), { seed: 1, numRuns: 1000 })
    const errors = thrownErrors(noise, decodeForwarded)
    expect(errors).toHaveLength(noise.length)
    for (const error of errors) expect(error).toBeInstanceOf(EnvelopeError)
  })
})

describe('a request between nodes', () => {
  test('survives a round trip', () => {
    const request = { kind: NodeRequestKind.ADMIN, group: 7 as RaftGroupId, body: Uint8Array.of(1, 2) }
    expect(decodeNodeRequest(encodeNodeRequest(request))).toEqual(request)
  })

  test.each([[[]], [[1, 1, 0, 0, 0]], [[2, 1, 0, 0, 0, 0]], [[1, 9, 0, 0, 0, 0]]])(
    '%j is rejected',
    (bytes) => {
      expect(() => decodeNodeRequest(Uint8Array.from(bytes))).toThrow(NodeRequestError)
    },
  )
})
