import type { Random } from '@sluice/foundation'
import type { EventLoop } from '../world/event-loop.js'
import type { SimulatedProcess } from '../world/simulated-process.js'
import { Endpoint } from './endpoint.js'
import { type Impairment, Link } from './link.js'
import { Wire } from './wire.js'

/** All simulated processes share this address and its ports. */
export const HOST = '127.0.0.1'
const FIRST_EPHEMERAL_PORT = 32_768
const EPHEMERAL_PORTS = 28_000

interface Listener {
  readonly process: SimulatedProcess
  readonly accept: (endpoint: Endpoint) => void
}

/** Called for each direction of a new connection. Returns a function that sees every write, and must not change it. */
export type Tap = (from: string, to: string) => (bytes: Buffer) => void

/** TCP between simulated processes. Faults name the processes, and so last across restarts. */
export class SimulatedNetwork {
  tap: Tap | undefined
  readonly #loop: EventLoop
  /** The source of jitter. */
  readonly random: Random
  readonly #links = new Map<string, Link>()
  readonly #listeners = new Map<number, Listener>()
  /** The name of the last process on each port, so that a cut link also hides that the port is closed. */
  readonly #owners = new Map<number, string>()
  readonly #open = new Set<Endpoint>()
  #portsUsed = 0

  constructor(loop: EventLoop, random: Random) {
    this.#loop = loop
    this.random = random
  }

  /** Impairs one direction, and returns a function that heals it. */
  impair(from: string, to: string, impairment: Impairment): () => void {
    return this.#link(from, to).impair(impairment)
  }

  /**
   * Limits one direction between two hosts, which are given as the names of their processes. All their connections
   * share the bandwidth. Returns a function that removes the limit.
   */
  limitBandwidth(from: readonly string[], to: readonly string[], megabitsPerSecond: number): () => void {
    const wire = new Wire(this.#loop, megabitsPerSecond)
    const links = from.flatMap((sender) => to.map((receiver) => this.#link(sender, receiver)))
    for (const link of links) link.wire = wire
    return () => {
      for (const link of links) if (link.wire === wire) link.wire = undefined
    }
  }

  /** Resets a process's connections to one peer, or to all. */
  dropConnections(name: string, peerName?: string): void {
    for (const endpoint of this.#open) {
      const { process, peer } = endpoint
      if (process.name !== name || (peerName !== undefined && peer.process.name !== peerName)) continue
      endpoint.drop()
      peer.drop()
    }
  }

  freePort(): number {
    const port = FIRST_EPHEMERAL_PORT + (this.#portsUsed++ % EPHEMERAL_PORTS)
    return this.#listeners.has(port) ? this.freePort() : port
  }

  /** Returns a function that closes the port, or undefined if the port is in use. */
  listen(port: number, listener: Listener): (() => void) | undefined {
    if (this.#listeners.has(port) || !listener.process.isAlive) return undefined
    this.#listeners.set(port, listener)
    this.#owners.set(port, listener.process.name)
    const close = (): void => {
      if (this.#listeners.get(port) === listener) this.#listeners.delete(port)
    }
    listener.process.onExit(close)
    return close
  }

  /** Calls `done` in the client's process, without an endpoint if the connection was refused. */
  connect(client: SimulatedProcess, port: number, done: (endpoint?: Endpoint) => void): void {
    const owner = this.#owners.get(port) ?? client.name
    this.#link(client.name, owner).send(() => {
      if (!client.isAlive) return
      const listener = this.#listeners.get(port)
      const endpoint = listener && this.#establish(client, port, listener)
      this.#link(owner, client.name).send(() => client.after(0, () => done(endpoint)))
    })
  }

  /** The kernel completes the handshake even if the server's process is paused. */
  #establish(client: SimulatedProcess, port: number, listener: Listener): Endpoint {
    const near = this.#endpoint(client, this.freePort(), listener.process)
    const far = this.#endpoint(listener.process, port, client)
    near.peer = far
    far.peer = near
    listener.process.after(0, () => {
      if (this.#listeners.get(port) === listener) listener.accept(far)
      else far.close(true)
    })
    return near
  }

  #endpoint(process: SimulatedProcess, port: number, peer: SimulatedProcess): Endpoint {
    const link = this.#link(process.name, peer.name)
    const onWrite = this.tap?.(process.name, peer.name)
    return new Endpoint({ process, port, link, random: this.random, open: this.#open, onWrite })
  }

  #link(from: string, to: string): Link {
    const key = `${from} ${to}`
    let link = this.#links.get(key)
    if (link === undefined) this.#links.set(key, (link = new Link(this.#loop, this.random)))
    return link
  }
}
