import type { Random } from '@sluice/foundation'
import type { Cpu } from '../world/cpu.js'
import type { SimulatedProcess } from '../world/simulated-process.js'
import { countFrames } from './frame-count.js'
import type { Link } from './link.js'
import { BURST_BYTES } from './wire.js'

/** The kernels' send and receive buffers together. A writer waits while more than this is unread. */
const WINDOW_BYTES = 1024 * 1024
const READ_BYTES_MAX = 64 * 1024
const SPLIT_SHARE = 0.02

type Segment = Buffer | 'fin' | 'reset'

export interface Reader {
  /** Receives null at the end of the stream. Returns false to stop reading until `resume` is called. */
  receive(bytes: Buffer | null): boolean
  reset(): void
}

/** The kernel's half of a TCP connection: ordering, flow control, FIN and RST. */
export class Endpoint {
  readonly process: SimulatedProcess
  readonly port: number
  peer!: Endpoint
  readonly #link: Link
  readonly #random: Random
  readonly #onClose: () => void
  readonly #onWrite: ((bytes: Buffer) => void) | undefined
  /** What waits for bandwidth. Beyond `WINDOW_BYTES`, it stands for the process's own buffer. */
  #unsent: Segment[] = []
  #unsentBytes = 0
  #isOnWire = false
  readonly #inFlight: { readonly segment: Segment; hasArrived: boolean }[] = []
  readonly #received: Segment[] = []
  #reader: Reader | undefined
  #isReadQueued = false
  #isReading = true
  #hasEnded = false
  #isClosed = false
  #unreadBytes = 0
  /** Counted only if the peer's CPU time costs. */
  #unreadFrames = 0
  #onWritable: (() => void) | undefined

  constructor(parts: {
    process: SimulatedProcess
    port: number
    link: Link
    random: Random
    open: Set<Endpoint>
    onWrite: ((bytes: Buffer) => void) | undefined
  }) {
    this.process = parts.process
    this.port = parts.port
    this.#link = parts.link
    this.#random = parts.random
    this.#onWrite = parts.onWrite
    parts.open.add(this)
    const stopListening = this.process.onExit(() => this.close())
    this.#onClose = (): void => {
      stopListening()
      parts.open.delete(this)
    }
  }

  attach(reader: Reader): void {
    this.#reader = reader
    this.#queueRead()
  }

  resume(): void {
    this.#isReading = true
    this.#queueRead()
  }

  /** Takes ownership of `bytes`. */
  write(bytes: Buffer, done: () => void): void {
    if (this.#isClosed) return
    this.#onWrite?.(bytes)
    if (this.process.cpu !== undefined || this.peer.process.cpu !== undefined) this.#chargeWrite(bytes)
    for (let at = 0; at < bytes.length;) {
      const rest = Math.min(READ_BYTES_MAX, bytes.length - at)
      const length = this.#random.next() < SPLIT_SHARE ? 1 + this.#random.below(rest) : rest
      this.#unreadBytes += length
      this.#send(length === bytes.length ? bytes : bytes.subarray(at, at + length))
      at += length
    }
    if (this.#unreadBytes > WINDOW_BYTES) this.#onWritable = done
    else done()
  }

  end(): void {
    if (!this.#hasEnded) this.#send('fin')
    this.#hasEnded = true
  }

  /** As on Linux, closing with unread data resets the connection. */
  close(resets = this.#received[0] instanceof Buffer): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#received.length = 0
    this.#reader = undefined
    this.#onClose()
    this.#truncateUnsent(resets ? 0 : WINDOW_BYTES)
    if (resets) this.#send('reset')
    else this.end()
  }

  /** Loses what is in flight to this endpoint, and resets it, as a firewall that forgets the connection would. */
  drop(): void {
    this.peer.#inFlight.length = 0
    this.peer.#truncateUnsent(0)
    this.#arrive('reset')
  }

  #chargeWrite(bytes: Buffer): void {
    const frames = countFrames(bytes)
    if (this.peer.process.cpu !== undefined) this.#unreadFrames += frames
    this.process.cpu?.spend('write')
    this.process.cpu?.spend('frame', frames)
    this.process.cpu?.spend('byte', bytes.length)
  }

  /** The unread frames count as spread evenly over the unread bytes. */
  #chargeRead(cpu: Cpu, sizeBytes: number): void {
    const frames = (this.peer.#unreadFrames * sizeBytes) / this.peer.#unreadBytes
    this.peer.#unreadFrames -= frames
    cpu.spend('event')
    cpu.spend('frame', frames)
    cpu.spend('byte', sizeBytes)
  }

  #send(segment: Segment): void {
    if (this.#link.wire === undefined && !this.#isOnWire && this.#unsent.length === 0) {
      this.#transmit(segment)
      return
    }
    this.#unsent.push(segment)
    this.#unsentBytes += sizeOf(segment)
    this.#sendBurst()
  }

  #sendBurst(): void {
    const isWindowFull = this.#unreadBytes - this.#unsentBytes >= WINDOW_BYTES
    if (this.#isOnWire || this.#unsent.length === 0 || (isWindowFull && this.#unsentBytes > 0)) return
    const { wire } = this.#link
    const unsentBytes = this.#unsentBytes
    const burst = this.#takeUnsent(wire === undefined ? Infinity : BURST_BYTES)
    const transmit = (): void => {
      this.#isOnWire = false
      for (const segment of burst) this.#transmit(segment)
      this.#sendBurst()
    }
    this.#isOnWire = true
    if (wire === undefined) transmit()
    else wire.carry(unsentBytes - this.#unsentBytes, transmit)
  }

  #takeUnsent(bytesMax: number): Segment[] {
    const taken: Segment[] = []
    for (let room = bytesMax; room > 0 && this.#unsent.length > 0;) {
      let segment = this.#unsent.shift()!
      if (typeof segment !== 'string' && segment.length > room) {
        this.#unsent.unshift(segment.subarray(room))
        segment = segment.subarray(0, room)
      }
      taken.push(segment)
      room -= sizeOf(segment)
      this.#unsentBytes -= sizeOf(segment)
    }
    return taken
  }

  /** Drops the unsent bytes beyond `bytesMax`, but not a FIN or RST. */
  #truncateUnsent(bytesMax: number): void {
    if (this.#unsentBytes <= bytesMax) return
    const kept = this.#takeUnsent(bytesMax)
    this.#unsent = [...kept, ...this.#unsent.filter((segment) => typeof segment === 'string')]
    this.#unreadBytes -= this.#unsentBytes
    this.#unsentBytes = bytesMax
  }

  #transmit(segment: Segment): void {
    const packet = { segment, hasArrived: false }
    this.#inFlight.push(packet)
    this.#link.send(() => {
      packet.hasArrived = true
      while (this.#inFlight[0]?.hasArrived === true) this.peer.#arrive(this.#inFlight.shift()!.segment)
    })
  }

  #arrive(segment: Segment): void {
    if (segment === 'reset') this.#truncateUnsent(0)
    if (this.#isClosed) {
      if (typeof segment !== 'string') this.#send('reset')
      return
    }
    this.#received.push(segment)
    // A blocked writer learns of the reset even if it is not reading.
    if (segment === 'reset' && this.#onWritable !== undefined) this.#received.unshift(segment)
    this.#queueRead()
  }

  #queueRead(): void {
    if (this.#isReadQueued || this.#reader === undefined || this.#received.length === 0) return
    if (!this.#isReading && this.#received[0] !== 'reset') return
    this.#isReadQueued = true
    this.process.after(0, () => {
      if (this.#reader !== undefined) this.#read(this.#reader)
      this.#isReadQueued = false
      this.#queueRead()
    })
  }

  #read(reader: Reader): void {
    const first = this.#received.shift()!
    if (typeof first === 'string') {
      this.process.record(first, this.port)
      if (first === 'fin') reader.receive(null)
      else reader.reset()
      return
    }
    const bytes = this.#coalesce(first)
    this.process.record(`reads from ${this.peer.process.name}`, bytes.length)
    if (this.process.cpu !== undefined) this.#chargeRead(this.process.cpu, bytes.length)
    this.peer.#widenWindow(bytes.length)
    // The reader may call `resume` before it returns false.
    this.#isReading = false
    if (reader.receive(bytes)) this.#isReading = true
  }

  #coalesce(first: Buffer): Buffer {
    const chunks = [first]
    let { length } = first
    for (const next of this.#received) {
      if (typeof next === 'string' || length + next.length > READ_BYTES_MAX) break
      chunks.push(next)
      length += next.length
    }
    if (chunks.length === 1) return first
    this.#received.splice(0, chunks.length - 1)
    return Buffer.concat(chunks)
  }

  #widenWindow(bytes: number): void {
    this.#unreadBytes -= bytes
    if (this.#unsent.length > 0) this.#sendBurst()
    if (this.#onWritable === undefined || this.#unreadBytes > WINDOW_BYTES) return
    this.process.after(0, this.#onWritable)
    this.#onWritable = undefined
  }
}

function sizeOf(segment: Segment): number {
  return typeof segment === 'string' ? 0 : segment.length
}
