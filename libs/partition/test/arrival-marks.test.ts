import { describe, expect, test } from '@jest/globals'
import { ArrivalMarks } from '@sluice/partition'
import * as fc from 'fast-check'

const AGE_MS = 1000

describe('the marks of a partition', () => {
  test('give no bounds at first, and are then precise to a sixteenth of the age', () => {
    const marks = new ArrivalMarks()
    expect(marks.bounds(0, AGE_MS)).toEqual({ olderBefore: 0, youngerFrom: Infinity })
    for (let ms = 0; ms <= 3000; ms += 10) marks.note(ms, ms, AGE_MS)
    const { olderBefore, youngerFrom } = marks.bounds(3000, AGE_MS)
    expect(olderBefore).toBeGreaterThan(1900)
    expect(olderBefore).toBeLessThanOrEqual(2000)
    expect(youngerFrom).toBeGreaterThan(2000)
    expect(youngerFrom).toBeLessThan(2100)
  })

  test('do not count the messages that a lagging replica receives late as young', () => {
    const marks = new ArrivalMarks()
    marks.note(10, 0, AGE_MS, 'detached')
    marks.note(10, 100, AGE_MS, 'detached')
    marks.note(50, 110, AGE_MS, 'follower')
    marks.note(60, 120, AGE_MS, 'leader')
    expect(marks.bounds(120, AGE_MS).youngerFrom).toBe(50)
    expect(marks.bounds(1100, AGE_MS).olderBefore).toBe(10)
  })

  test('are forgotten when the partition ends before them', () => {
    const marks = new ArrivalMarks()
    marks.note(100, 0, AGE_MS)
    marks.note(40, 10, AGE_MS)
    expect(marks.bounds(2000, AGE_MS)).toEqual({ olderBefore: 40, youngerFrom: Infinity })
  })

  test('never report a message as older or younger than it is', async () => {
    const step = fc.record({ afterMs: fc.nat({ max: 700 }), messages: fc.nat({ max: 3 }) })
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), fc.integer({ min: 1, max: 3000 }), (steps, ageMs) => {
        const marks = new ArrivalMarks()
        const arrivals: number[] = []
        let now = 0
        for (const { afterMs, messages } of steps) {
          now += afterMs
          for (let i = 0; i < messages; i++) arrivals.push(now)
          marks.note(arrivals.length, now, ageMs)
          const { olderBefore, youngerFrom } = marks.bounds(now, ageMs)
          expect(arrivals.slice(0, olderBefore).every((at) => now - at >= ageMs)).toBe(true)
          expect(arrivals.slice(youngerFrom).every((at) => now - at < ageMs)).toBe(true)
        }
      }),
    )
  })
})
