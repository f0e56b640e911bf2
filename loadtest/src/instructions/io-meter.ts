import type { TrafficMeter, World } from '@sluice/e2e'
import { addShare, type Counts, type Meter, type Shares } from './protocol.js'

/** Counts the simulated I/O. Create it before the cluster starts, because it sees only new connections. */
export class IoMeter {
  readonly #world: World
  readonly #traffic: TrafficMeter
  /** Frames are parsed with the product's code, so that must wait until the other meter has stopped. */
  readonly #unparsed: (() => void)[] = []
  #socketWrites: Shares = {}
  #logWrites: Shares = {}

  constructor(world: World, traffic: TrafficMeter) {
    this.#world = world
    this.#traffic = traffic
    const tapFrames = world.network.tap!
    world.network.tap = (from, to) => {
      const countFrames = tapFrames(from, to)
      const link = `${from} → ${to}`.replaceAll(/-\d+/g, '')
      return (bytes) => {
        addShare(this.#socketWrites, link, 1)
        const copy = Buffer.from(bytes)
        this.#unparsed.push(() => countFrames(copy))
      }
    }
  }

  countLogWrite(broker: string): void {
    addShare(this.#logWrites, broker, 1)
  }

  /** Adds this meter's counts to those of another one. */
  around(inner: Meter): Meter {
    return async (action) => {
      this.#socketWrites = {}
      this.#logWrites = {}
      const eventsBefore = this.#world.events
      let counts: Counts = {}
      const parseFrames = (): void => {
        for (const parse of this.#unparsed.splice(0)) parse()
      }
      parseFrames()
      const traffic = await this.#traffic.during(async () => {
        counts = await inner(action)
        parseFrames()
      })
      const frames: Shares = {}
      // The sender and the receiver both count a frame.
      for (const kinds of traffic.values())
        for (const [kind, count] of kinds) addShare(frames, kind, count.frames / 2)
      const events = { all: this.#world.events - eventsBefore }
      return {
        ...counts,
        events,
        frames,
        socketWrites: { ...this.#socketWrites },
        logWrites: { ...this.#logWrites },
      }
    }
  }
}
