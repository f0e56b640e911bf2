import { expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import { RPC } from '../src/index.js'

test('a lease response in parts has the same bytes, and does not copy its batches', async () => {
  const codec = RPC.SUBSCRIBE.response
  const death = fc.option(fc.record({ attempts: fc.nat(), stack: fc.string() }), { nil: undefined })
  await fc.assert(
    fc.property(fc.array(fc.uint8Array()), fc.array(death), (batches, deaths) => {
      const parts = deaths.map((one, from) => ({
        from,
        to: from + 1,
        deliveries: 1,
        deliveredAt: [7],
        error: 'ü',
        death: one,
      }))
      const response = { parts, batches, skipped: 0, lastWaits: false }
      const pushed = { kind: 'leased', raftGroupId: 2, response } as const
      const encoded = codec.encodeParts!(pushed)
      expect(Buffer.concat(encoded)).toEqual(codec.encode(pushed))
      expect(batches.filter((batch) => !encoded.includes(batch))).toEqual([])
    }),
    { seed: 1 },
  )
})
