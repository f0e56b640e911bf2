/** @own-worlds */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { describe, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { countFrames } from '../../../src/simulation/network/frame-count.js'
import { SimulatedCluster } from '../../../src/simulation/simulated-cluster.js'
import { simulate, type World } from '../../../src/simulation/world/world.js'

const HOST = '127.0.0.1'
const MB = 1_000_000
const MIB = 1024 * 1024
/** One megabyte per second. */
const MEGABITS = 8

/** Connects the test to a new process, which reads unless `onSocket` is given. */
async function connectTo(
  world: World,
  name: string,
  onSocket = (socket: Socket): unknown => socket.resume(),
) {
  const process = world.spawn(name)
  let accepted: Socket | undefined
  const port = await process.run(async () => {
    const server = createServer((socket) => onSocket((accepted = socket.on('error', () => undefined))))
    await once(server.listen(0, HOST), 'listening')
    return (server.address() as AddressInfo).port
  })
  const client = connect(port, HOST).on('error', () => undefined)
  await once(client, 'connect')
  await delay(100)
  return { process, client, accepted: accepted! }
}

describe('limited bandwidth', () => {
  test('the connections between two hosts get equal shares, and other hosts are not limited', () =>
    simulate({ seed: 1 }, async (world) => {
      const peers = [await connectTo(world, 'a'), await connectTo(world, 'b'), await connectTo(world, 'c')]
      world.network.limitBandwidth(['test'], ['a', 'b'], MEGABITS)
      for (const { client } of peers) client.write(Buffer.alloc(10 * MB))
      await delay(4000)
      expect(peers.map(({ accepted }) => (accepted.bytesRead / MB).toFixed(1))).toEqual([
        '2.0',
        '2.0',
        '10.0',
      ])
    }))

  test('a small write waits for the earlier bytes of its own connection, but not for those of another', () =>
    simulate({ seed: 1 }, async (world) => {
      const [bulk, quiet] = [await connectTo(world, 'a'), await connectTo(world, 'b')]
      world.network.limitBandwidth(['test'], ['a', 'b'], MEGABITS)
      bulk.client.write(Buffer.alloc(MB))
      for (const { client } of [bulk, quiet]) client.write('small')
      await delay(100)
      expect(quiet.accepted.bytesRead).toBe(5)
      expect(bulk.accepted.bytesRead).toBeLessThan(MB / 5)
    }))

  test('a write completes when its rest fits in the socket buffers', () =>
    simulate({ seed: 1 }, async (world) => {
      const { client } = await connectTo(world, 'a')
      world.network.limitBandwidth(['test'], ['a'], MEGABITS)
      const startMs = performance.now()
      await new Promise((resolve) => client.write(Buffer.alloc(MIB + 2 * MB), resolve))
      expect((performance.now() - startMs) / 1000).toBeCloseTo(2, 1)
    }))

  test('a connection whose peer does not read leaves the bandwidth to the others', () =>
    simulate({ seed: 1 }, async (world) => {
      const [stalled, reading] = [await connectTo(world, 'a', () => undefined), await connectTo(world, 'b')]
      world.network.limitBandwidth(['test'], ['a', 'b'], MEGABITS)
      for (const { client } of [stalled, reading]) client.write(Buffer.alloc(20 * MB))
      await delay(10_000)
      expect(reading.accepted.bytesRead).toBeGreaterThan(8.5 * MB)
    }))

  test('all bytes arrive in order if the limit is removed meanwhile', () =>
    simulate({ seed: 1 }, async (world) => {
      const { client, accepted, process } = await connectTo(world, 'a', () => undefined)
      setTimeout(world.network.limitBandwidth(['test'], ['a'], MEGABITS), 500)
      const sent = Buffer.from(new Uint32Array(MB).map((_, i) => i).buffer)
      const startMs = performance.now()
      client.end(sent)
      expect((await process.run(() => buffer(accepted))).equals(sent)).toBe(true)
      expect(performance.now() - startMs).toBeLessThan(1000)
    }))

  test('a closed connection delivers only what was in the socket buffers', () =>
    simulate({ seed: 1 }, async (world) => {
      const { client, accepted } = await connectTo(world, 'a')
      world.network.limitBandwidth(['test'], ['a'], MEGABITS)
      client.write(Buffer.alloc(20 * MB))
      client.destroy()
      await delay(2000)
      expect(accepted.closed).toBe(true)
      expect(accepted.bytesRead / MIB).toBeCloseTo(1, 1)
    }))
})

describe('CPU time', () => {
  test('a busy process handles its events later and in order, and other processes do not wait', () =>
    simulate({ seed: 1 }, async (world) => {
      const [busy, free] = [world.spawn('busy'), world.spawn('free')]
      busy.limitCpu(1000)
      const fired: string[] = []
      for (const process of [busy, free])
        process.after(0, () => {
          for (const timer of [1, 2, 3])
            setTimeout(
              () => fired.push(`${process.name} ${timer} at ${Math.round(performance.now())}`),
              timer,
            )
        })
      await delay(100)
      expect(fired).toEqual([
        'busy 1 at 1',
        'free 1 at 1',
        'free 2 at 2',
        'free 3 at 3',
        'busy 2 at 16',
        'busy 3 at 31',
      ])
    }))

  test('a slow reader slows its writer down, until its CPU time is free again', () =>
    simulate({ seed: 1 }, async (world) => {
      const { client, accepted, process } = await connectTo(world, 'a')
      process.limitCpu(500)
      client.write(Buffer.alloc(10 * MB))
      await delay(2000)
      expect(accepted.bytesRead / MB).toBeCloseTo(1.8, 0)
      expect(client.writableLength).toBe(10 * MB)
      process.limitCpu(0)
      await delay(200)
      expect(accepted.bytesRead).toBe(10 * MB)
    }))

  test('each RPC frame of a write costs, and other protocols count as one frame', () =>
    simulate({ seed: 1 }, async (world) => {
      const { client, process } = await connectTo(world, 'a')
      const frames = Buffer.alloc(12_000, Buffer.from([8, 0, 0, 0, 4, 2, 0, 0, 0, 0, 0, 0]))
      expect([frames, Buffer.from('GET / HTTP/1.1\r\n\r\n')].map(countFrames)).toEqual([1000, 1])
      process.limitCpu(1)
      client.write(frames)
      await delay(100)
      expect(process.cpu!.usedMs).toBeCloseTo(15, 0)
    }))

  test("a service's limit lasts across a restart, and a seed with limits replays exactly", async () => {
    const run = () =>
      simulate({ seed: 1 }, async (world) => {
        const cluster = await SimulatedCluster.start(world, { readManagers: 1 })
        const broker = cluster.brokers[0]!
        for (const service of cluster.services) service.limitCpu(10)
        world.network.limitBandwidth([broker.name], ['broker-2', 'broker-3'], MEGABITS)
        broker.kill()
        broker.start()
        await cluster.untilReady()
        const sluice = new Sluice(cluster.url)
        await sluice.publish('jobs', Buffer.alloc(100_000))
        return broker.process.cpu?.usedMs
      })
    const first = await run()
    expect(first.result).toBeGreaterThan(0)
    expect(await run()).toEqual(first)
  })
})
