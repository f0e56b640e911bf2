import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, describe, expect, test } from '@jest/globals'
import { type Random, SeededRandom } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { SYNC_GROUP_ID } from '../../src/node/data-directory.js'
import { CommandFailedError } from '../../src/node/errors.js'
import type { HostedGroup } from '../../src/node/hosted-group.js'
import { parseNodeAddress } from '../../src/node/node-address.js'
import { RaftNode } from '../../src/node/raft-node.js'
import { validateConfig } from '../../src/node/sync-object-config.js'
import { ListMachine } from './list-machine.js'
import { MemoryNetwork } from './memory-network.js'
import { FAST } from './tcp-cluster.js'

interface Running {
  readonly node: RaftNode
  readonly group: HostedGroup
  readonly machine: ListMachine
}

const STEPS = 10
const KINDS = ['write', 'write', 'lose', 'lose', 'restart', 'stop', 'cut'] as const

/** Nodes that lose their data, restart, stop and are cut off: a minority of them at a time. */
class Losses {
  readonly #network = new MemoryNetwork()
  readonly #random: Random
  readonly #root: string
  readonly #names: readonly string[]
  readonly #running = new Map<string, Running>()
  readonly #cut = new Set<string>()
  readonly acknowledged: string[] = []
  readonly trace: string[] = []
  #writes = 0

  constructor(random: Random, root: string, count: number) {
    this.#random = random
    this.#root = root
    this.#names = Array.from({ length: count }, (_, i) => `node-${i}:1`)
  }

  async startAll(): Promise<void> {
    await Promise.all(this.#names.filter((name) => !this.#running.has(name)).map((name) => this.#start(name)))
  }

  async step(): Promise<void> {
    const kind = KINDS[this.#random.below(KINDS.length)]!
    const name = this.#names[this.#random.below(this.#names.length)]!
    this.trace.push(`${kind} ${name}`)
    if (kind === 'write') {
      await this.#write(name)
      return
    }
    // Only a minority may be missing, so let the missing nodes recover before the next one is lost.
    if (this.#missing(name) >= Math.floor((this.#names.length - 1) / 2)) await this.heal()
    if (kind === 'cut') {
      this.#cut.add(name)
      this.#network.cut(parseNodeAddress(name).id)
      return
    }
    await this.#stop(name)
    if (kind === 'lose') await rm(this.#directory(name), { recursive: true, force: true })
    if (kind !== 'stop') await this.#start(name)
  }

  async writeUntilAcknowledged(): Promise<void> {
    await eventually(async () => {
      await this.#write(this.#names[0]!)
      expect(this.acknowledged).not.toEqual([])
    })
  }

  /** Waits until every node is running, reachable and recovered. */
  async heal(): Promise<void> {
    this.#network.heal()
    this.#cut.clear()
    await this.startAll()
    await eventually(() => expect(this.#missing('')).toBe(0))
  }

  async texts(): Promise<readonly (readonly string[])[]> {
    const all = [...this.#running.values()]
    await Promise.all(all.map(({ group }) => group.node.barrier()))
    return all.map(({ machine }) => machine.texts)
  }

  async close(): Promise<void> {
    await Promise.all([...this.#running.keys()].map((name) => this.#stop(name)))
  }

  /** Nodes other than this one that could not vote now. */
  #missing(but: string): number {
    return this.#names.filter((name) => {
      const running = this.#running.get(name)
      if (name === but) return false
      return (
        running === undefined || this.#cut.has(name) || !running.group.isReady || running.node.mayHaveLost
      )
    }).length
  }

  async #write(name: string): Promise<void> {
    const text = `write ${++this.#writes}`
    const running = this.#running.get(name)
    if (running === undefined) return
    try {
      await running.group.node.submit(new TextEncoder().encode(text), AbortSignal.timeout(1000))
      this.acknowledged.push(text)
    } catch (error) {
      if (!(error instanceof CommandFailedError)) throw error
    }
  }

  async #start(name: string): Promise<void> {
    const machine = new ListMachine()
    const index = this.#names.indexOf(name)
    const node = await RaftNode.open({
      self: name,
      others: this.#names,
      // Some have no data directory: each restart is a loss.
      config: validateConfig({
        ...FAST,
        ...(index % 2 === 0 ? { dataDirectory: this.#directory(name) } : {}),
      }),
      openTransport: this.#network.open,
      onFatal: (error) => {
        throw error
      },
    })
    const group = await node.openGroup({
      id: SYNC_GROUP_ID,
      name: 'list',
      machine,
      setVersion: () => Promise.resolve(),
      versions: () => ({ self: 0, enabled: 0 }),
    })
    this.#running.set(name, { node, group, machine })
    await node.start()
  }

  async #stop(name: string): Promise<void> {
    const running = this.#running.get(name)
    this.#running.delete(name)
    await running?.node.destroy()
  }

  #directory(name: string): string {
    return join(this.#root, name.replace(':', '-'))
  }
}

let losses: Losses | undefined
let root: string | undefined
afterEach(async () => {
  await losses?.close()
  if (root !== undefined) await rm(root, { recursive: true, force: true })
})

describe('whatever order nodes are lost in, a minority at a time', () => {
  test.each([3, 3, 3, 5, 2].map((count, i) => ({ seed: i + 1, count })))(
    'seed $seed: $count nodes keep everything that was acknowledged',
    async ({ seed, count }) => {
      root = await mkdtemp(join(tmpdir(), 'raft-losses-'))
      losses = new Losses(new SeededRandom(seed), root, count)
      await losses.heal()
      // The steps may draw no write, or only writes that fail.
      await losses.writeUntilAcknowledged()
      for (let i = 0; i < STEPS; i++) await losses.step()
      await losses.heal()
      const all = await losses.texts()
      expect(all).toHaveLength(count)
      for (const texts of all) {
        expect(texts).toEqual(all[0])
        expect({
          trace: losses.trace,
          missing: losses.acknowledged.filter((text) => !texts.includes(text)),
        }).toEqual({
          trace: losses.trace,
          missing: [],
        })
      }
    },
    120_000,
  )
})
