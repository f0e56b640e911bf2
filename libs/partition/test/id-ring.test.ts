import { expect, test } from '@jest/globals'
import { IdRing } from '../src/dedup/id-ring.js'

// A load balancer's ids end with a big-endian counter, and clients may put one anywhere.
test.each([512, 4096])('%i consecutive ids need few probes, wherever their counter is', (count) => {
  for (let at = 0; at <= 14; at++)
    for (const write of ['writeUInt16BE', 'writeUInt16LE'] as const) {
      const ring = new IdRing(0)
      const id = Buffer.alloc(16, 0xa7)
      for (let n = 0; n < count; n++) {
        id[write](n, at)
        ring.push(id, [])
      }
      // Random ids need 1.5 probes in a table that is half full.
      expect(ring.countProbes() / count).toBeLessThan(4)
    }
})
