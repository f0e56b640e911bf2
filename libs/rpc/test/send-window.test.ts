import { afterEach, expect, jest, test } from '@jest/globals'
import { systemClock } from '@sluice/foundation'
import { SendWindow } from '../src/send-window.js'

afterEach(() => void jest.restoreAllMocks())

/** A link in virtual time, whose sender always has another frame. */
class SaturatedLink {
  nowMs = 0
  roundTripMs: number
  /** The number of pongs that will be lost. */
  lossCount = 0
  readonly window: SendWindow
  readonly #bytesPerMs: number
  #freeAtMs = 0
  #pongs: { readonly id: number; readonly atMs: number }[] = []

  constructor({ mbit, roundTripMs }: { readonly mbit: number; readonly roundTripMs: number }) {
    jest.spyOn(systemClock, 'monotonic').mockImplementation(() => this.nowMs)
    this.roundTripMs = roundTripMs
    this.#bytesPerMs = mbit * 125
    this.window = new SendWindow({
      sendPing: (id) => {
        if (this.lossCount > 0) this.lossCount--
        else this.#pongs.push({ id, atMs: Math.max(this.#freeAtMs, this.nowMs) + this.roundTripMs })
      },
      onRoom: () => undefined,
    })
  }

  /** Returns the share of the bandwidth that was used, and the longest time that a further frame would have waited. */
  run(ms: number, frameBytes: number): { readonly utilisation: number; readonly queueMsMax: number } {
    const endMs = this.nowMs + ms
    let [sentBytes, queueMsMax] = [0, 0]
    while (this.nowMs < endMs) {
      while (this.window.roomBytes > 0) {
        this.#freeAtMs = Math.max(this.#freeAtMs, this.nowMs) + frameBytes / this.#bytesPerMs
        sentBytes += frameBytes
        this.window.sent(frameBytes)
      }
      queueMsMax = Math.max(queueMsMax, this.#freeAtMs - this.nowMs)
      const pong = this.#pongs.shift()
      this.nowMs = pong?.atMs ?? endMs
      if (pong !== undefined) this.window.confirm(pong.id)
    }
    return { utilisation: sentBytes / this.#bytesPerMs / ms, queueMsMax }
  }
}

test.each([
  { mbit: 50, roundTripMs: 1, frameBytes: 1_000_000 },
  { mbit: 50, roundTripMs: 80, frameBytes: 1_000_000 },
  { mbit: 50, roundTripMs: 1, frameBytes: 20_000 },
  { mbit: 1000, roundTripMs: 150, frameBytes: 1_000_000 },
  { mbit: 10_000, roundTripMs: 0.2, frameBytes: 1_000_000 },
])(
  'a link of $mbit Mbit/s with a round trip of $roundTripMs ms stays busy with frames of $frameBytes bytes, and its queue short',
  ({ frameBytes, ...conditions }) => {
    const { utilisation, queueMsMax } = new SaturatedLink(conditions).run(60_000, frameBytes)
    expect(utilisation).toBeGreaterThan(0.97)
    expect(queueMsMax).toBeLessThan(600)
  },
)

test('the window grows again after the round trip has become longer', () => {
  const link = new SaturatedLink({ mbit: 200, roundTripMs: 1 })
  link.run(5000, 1_000_000)
  link.roundTripMs = 300
  link.run(25_000, 1_000_000)
  expect(link.run(30_000, 1_000_000).utilisation).toBeGreaterThan(0.95)
})

test('a repeated ping reopens a window whose pongs were lost', () => {
  const link = new SaturatedLink({ mbit: 50, roundTripMs: 1 })
  link.lossCount = 2
  link.run(1000, 1_000_000)
  expect(link.run(1000, 1_000_000).utilisation).toBe(0)
  link.window.repeatPing()
  expect(link.run(10_000, 1_000_000).utilisation).toBeGreaterThan(0.97)
})
