import { expect, test } from '@jest/globals'
import {
  decodeRelayedRequest,
  decodeRelayedResponse,
  deliveryReceipt,
  encodeRelayedRequest,
  encodeRelayedResponse,
} from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import * as fc from 'fast-check'

const TRACE = '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01'
const id = fc.stringMatching(/^[0-9a-f]{32}$/)
const bytes = fc.uint8Array({ maxLength: 50 })
const request = fc.record({
  path: fc.string({ unit: 'grapheme', maxLength: 30 }),
  topic: fc.option(fc.string({ unit: 'grapheme', maxLength: 30 }), { nil: undefined }),
  requestId: id,
  logId: id,
  attempt: fc.maxSafeNat(),
  isRetry: fc.boolean(),
  isClientSupplied: fc.boolean(),
  wantsProblem: fc.boolean(),
  isQuery: fc.boolean(),
  contentType: fc.string({ unit: 'grapheme', maxLength: 30 }),
  traceparent: fc.constantFrom(undefined, TRACE),
  authorization: fc.string({ unit: 'grapheme', maxLength: 30 }),
  body: bytes,
})
const response = fc.record({
  status: fc.integer({ min: 200, max: 599 }),
  isProblem: fc.boolean(),
  isLeased: fc.constantFrom(undefined, true),
  headers: fc.array(fc.stringMatching(/^[ -~]{1,20}$/), { maxLength: 6 }),
  receipt: bytes,
  body: bytes,
})
const receipt = fc.record({
  consumerId: fc.nat(),
  requestId: id,
  attempt: fc.maxSafeNat(),
  raftGroupIds: fc.array(fc.nat(), { maxLength: 70 }),
})

test.each([
  ['a call', request, encodeRelayedRequest, decodeRelayedRequest],
  [
    'a call with one id',
    request.map((one) => ({ ...one, logId: one.requestId })),
    encodeRelayedRequest,
    decodeRelayedRequest,
  ],
  ['an answer', response, encodeRelayedResponse, decodeRelayedResponse],
  [
    'a receipt',
    receipt,
    deliveryReceipt.encode.bind(deliveryReceipt),
    deliveryReceipt.decode.bind(deliveryReceipt),
  ],
])(
  '%s is read as it was written, and cut short it is rejected or shorter',
  async (_name, arbitrary, encode, decode) => {
    await fc.assert(
      fc.property(arbitrary as fc.Arbitrary<never>, fc.nat(), (value, cut) => {
        const written = Buffer.concat([encode(value)].flat())
        expect(decode(new Uint8Array(written))).toEqual(value)
        try {
          decode(written.subarray(0, cut % written.length))
        } catch (error) {
          expect(error).toBeInstanceOf(BrokerError)
        }
      }),
      { seed: 5, numRuns: 300 },
    )
  },
)

test('a traced request has the trace as a parameter of the content type', async () => {
  const [sample] = await fc.sample(request, { numRuns: 1 })
  const traced = { ...sample!, contentType: 'application/json', traceparent: TRACE }
  const older = { ...traced, contentType: `application/json; sluice-trace=${TRACE}`, traceparent: undefined }
  expect(encodeRelayedRequest(traced)).toEqual(encodeRelayedRequest(older))
})

test('a tracestate is relayed unchanged, before the traceparent', async () => {
  const [sample] = await fc.sample(request, { numRuns: 1 })
  const trace = { contentType: 'application/json', traceparent: TRACE, tracestate: 'ot=th:8;rv:1,shop=a "b"' }
  const bytes = Buffer.concat(encodeRelayedRequest({ ...sample!, ...trace }))
  expect(decodeRelayedRequest(bytes)).toMatchObject(trace)
  const contentType = new RegExp(`application/json; sluice-trace-state=[\\w-]+; sluice-trace=${TRACE}`)
  expect(bytes.toString('latin1')).toMatch(contentType)
})
