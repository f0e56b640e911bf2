import { describe, expect, test } from '@jest/globals'
import * as fc from 'fast-check'
import { visitPlaces } from '../../src/behind/response-places.js'
import { Received } from '../../src/behind/received.js'

function received(...offsets: readonly number[]): Received {
  const all = new Received()
  for (const offset of offsets) all.add('orders.1', offset)
  return all
}

describe('what a consumer received', () => {
  test('is complete when every message of each partition arrived once', () => {
    const all = received(0, 1, 2)
    all.add('orders.2', 0)
    expect(all.check()).toEqual({ distinct: 4, gaps: 0, doubled: 0, disordered: 0 })
  })

  test('has gaps where messages are missing, also before the first one', () => {
    expect(received(2, 3, 6).check()).toEqual({ distinct: 3, gaps: 4, doubled: 0, disordered: 0 })
  })

  test('counts each duplicate delivery', () => {
    expect(received(0, 1, 1, 2, 0, 1).check()).toMatchObject({ distinct: 3, gaps: 0, doubled: 3 })
  })

  test('is out of order when a later message came first, which leaves no gap', () => {
    expect(received(0, 2, 1, 3).check()).toEqual({ distinct: 4, gaps: 0, doubled: 0, disordered: 1 })
  })

  test('adds up for any messages in any order', async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat(30), { minLength: 1 }), (offsets) => {
        const { distinct, gaps, doubled } = received(...offsets).check()
        const different = new Set(offsets).size
        expect({ distinct, gaps, doubled }).toEqual({
          distinct: different,
          gaps: Math.max(...offsets) + 1 - different,
          doubled: offsets.length - different,
        })
      }),
      { seed: 12 },
    )
  })
})

describe('the offsets in a response', () => {
  function placesOf(response: string): [string, number][] {
    const places: [string, number][] = []
    const count = visitPlaces(response, (partition, offset) => places.push([partition, offset]))
    expect(count).toBe(places.length)
    return places
  }

  test('match its parsed JSON', async () => {
    const message = fc.record({
      partition: fc.stringMatching(/^[a-z-]{1,9}\.\d$/),
      offset: fc.maxSafeNat(),
      timestamp: fc.nat(),
      message: fc.stringMatching(/^x*$/),
    })
    await fc.assert(
      fc.property(fc.array(message), (messages) => {
        const response = JSON.stringify({ status: 'success', count: messages.length, messages })
        expect(placesOf(response)).toEqual(messages.map(({ partition, offset }) => [partition, offset]))
      }),
      { seed: 12 },
    )
  })

  test('are found in a single-message response', () => {
    const response = '{"status":"success","partition":"orders.1","offset":17,"timestamp":1,"message":"x"}'
    expect(placesOf(response)).toEqual([['orders.1', 17]])
  })

  test('are an error where a message has none', () => {
    expect(() => placesOf('{"partition":"orders.1"}')).toThrow('a message without an offset')
    expect(() => placesOf('{"partition":"orders.1","offset":null}')).toThrow('offset is not a number')
  })
})
