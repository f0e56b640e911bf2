import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { Sluice } from '@sluice/client'
import { delay, invariant } from '@sluice/foundation'
import type { WorkloadName } from './protocol.js'

export interface Target {
  readonly url: string
  readonly newClient: () => Sluice
}

export interface CountedWorkload {
  /** The number of operations in one round. */
  readonly operations: number
  readonly round: () => Promise<void>
  readonly close: () => Promise<void> | void
}

/** One round warms up, and the next is counted. */
const ROUNDS = 2
const IDLE_SECONDS = 10
/** They are spread over one second. */
const LONE_OPERATIONS = 60
const LONE_MESSAGE = 'x'.repeat(1000)
const HTTP_MESSAGE = 'x'.repeat(100)
const CONNECTIONS = 64
const REQUESTS_PER_CONNECTION = 8
/** Within this time, the followers apply a round's entries and flush its messages. */
const CATCH_UP_MS = 1000

export const WORKLOADS: Record<WorkloadName, (target: Target) => Promise<CountedWorkload>> = {
  idle: () =>
    Promise.resolve({
      operations: IDLE_SECONDS,
      round: () => delay(IDLE_SECONDS * 1000),
      close: () => undefined,
    }),

  async publish({ newClient }) {
    const sluice = newClient()
    await sluice.createTopic('publish')
    return {
      operations: LONE_OPERATIONS,
      round: () => publishSingly(sluice, 'publish'),
      close: () => sluice.close(),
    }
  },

  async job({ newClient }) {
    const sluice = newClient()
    await sluice.createTopic('job')
    const stop = new AbortController()
    let handled = 0
    const worker = sluice.work('job', { concurrency: 64, signal: stop.signal }, () => {
      handled++
    })
    return {
      operations: LONE_OPERATIONS,
      round: () => publishSingly(sluice, 'job'),
      async close() {
        invariant(handled === ROUNDS * LONE_OPERATIONS, 'every job is handled once, and within its round')
        stop.abort()
        await worker
        await sluice.close()
      },
    }
  },

  async produce({ url }) {
    const producer = await register(url, 'producer', 'produce')
    const bodies = Array.from({ length: CONNECTIONS }, () => ({ ...producer, message: HTTP_MESSAGE }))
    return closedLoop(new URL('/producer/produce', url), bodies, '"offset":')
  },

  async consume({ url }) {
    const messages = Array.from({ length: 1000 }, () => HTTP_MESSAGE)
    await post(`${url}/producer/produce`, { ...(await register(url, 'producer', 'consume')), messages })
    const bodies = await Promise.all(
      Array.from({ length: CONNECTIONS }, () => register(url, 'consumer', 'consume')),
    )
    return closedLoop(new URL('/consumer/consume', url), bodies, HTTP_MESSAGE)
  },
}

async function publishSingly(sluice: Sluice, topic: string): Promise<void> {
  const startedMs = performance.now()
  for (let count = 1; count <= LONE_OPERATIONS; count++) {
    await sluice.publish(topic, LONE_MESSAGE)
    await delay(Math.max(0, startedMs + (count * 1000) / LONE_OPERATIONS - performance.now()))
  }
}

/** Returns the fields that identify the new producer or consumer in a request. */
async function register(url: string, role: 'producer' | 'consumer', topic: string): Promise<object> {
  const response = await post(`${url}/${role}/register`, { topic_name: topic })
  return { [`${role}_id`]: response[`${role}_id`], topic_name: topic }
}

async function post(url: string, body: object): Promise<Record<string, unknown>> {
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })
  if (!response.ok) throw new Error(`${url} responded with ${await response.text()}`)
  return (await response.json()) as Record<string, unknown>
}

/** Sends each body repeatedly over a connection of its own, as autocannon does. */
function closedLoop(url: URL, bodies: readonly object[], expected: string): CountedWorkload {
  const sockets = bodies.map(() => connect(Number(url.port), url.hostname).setEncoding('latin1'))
  const send = async (socket: Socket, body: string): Promise<void> => {
    const head = `POST ${url.pathname} HTTP/1.1\r\nHost: ${url.host}\r\nConnection: keep-alive\r\ncontent-type: application/json`
    for (let sent = 0; sent < REQUESTS_PER_CONNECTION; sent++) {
      socket.write(`${head}\r\nContent-Length: ${body.length}\r\n\r\n${body}`)
      let response = ''
      while (!response.endsWith('}')) response += String(await once(socket, 'data'))
      if (!response.startsWith('HTTP/1.1 200') || !response.includes(expected))
        throw new Error(`${url.pathname} responded with ${response}`)
    }
  }
  return {
    operations: bodies.length * REQUESTS_PER_CONNECTION,
    async round() {
      await Promise.all(sockets.map((socket, i) => send(socket, JSON.stringify(bodies[i]))))
      await delay(CATCH_UP_MS)
    },
    close() {
      for (const socket of sockets) socket.destroy()
    },
  }
}
