import { describe, expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import {
  decodeRequest,
  decodeResponse,
  encodeRequest,
  encodeResponse,
  readRequestHeader,
} from '../src/index.js'
import { APIS, arbitraryMessage, frameOf, versionsOf } from './messages.js'

const RUNS = { seed: 32, numRuns: 10 }

test('there are 40 APIs with 192 versions', () => {
  expect(new Set(APIS.map(({ key }) => key)).size).toBe(40)
  expect(APIS.flatMap(versionsOf)).toHaveLength(192)
})

describe.each(APIS)('$name', (api) => {
  test.each(versionsOf(api))('a request of version %i decodes to what was encoded', async (apiVersion) => {
    const header = fc.record({ correlationId: fc.integer(), clientId: fc.option(fc.string()) })
    await fc.assert(
      fc.property(header, arbitraryMessage(api.request, apiVersion), (sent, request) => {
        const frame = frameOf(encodeRequest(api, apiVersion, sent, request))
        const received = readRequestHeader(frame)
        expect(received).toMatchObject({ apiKey: api.key, apiVersion, ...sent })
        expect(decodeRequest(api, received, frame)).toEqual(request)
      }),
      RUNS,
    )
  })

  test.each(versionsOf(api))('a response of version %i decodes to what was encoded', async (version) => {
    await fc.assert(
      fc.property(fc.integer(), arbitraryMessage(api.response, version), (correlationId, response) => {
        const bytes = Buffer.concat(encodeResponse(api, version, correlationId, response))
        expect([bytes.readInt32BE(0), bytes.readInt32BE(4)]).toEqual([bytes.length - 4, correlationId])
        expect(decodeResponse(api, version, bytes.subarray(4))).toEqual(response)
      }),
      RUNS,
    )
  })
})
