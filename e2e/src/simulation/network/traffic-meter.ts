import { RpcMethod } from '@sluice/contracts'
import { METADATA_GROUP } from '@sluice/domain'
import type { NodeId } from '@sluice/raft'
import { decodeFrame, isMessageFrame, STAMP_GROUP } from '@sluice/raft/testing'
import { DEFAULT_LIMITS, type Frame, FrameKind, FrameParser } from '@sluice/rpc'
import type { SimulatedNetwork } from './simulated-network.js'

export interface Count {
  frames: number
  bytes: number
}

/** What each process sent and received, by its name and then by kind, such as `Raft metadata` or `RPC VITALS`. */
export type Traffic = ReadonlyMap<string, ReadonlyMap<string, Readonly<Count>>>

const FRAME_HEADER_BYTES = 12
const RPC_VERSION = 2
const RPC_HANDSHAKE = /^upgrade: sluice/im
const METHOD_NAMES = new Map(Object.entries(RpcMethod).map(([name, method]) => [method, name]))
const ANY_LINK = { from: 0 as NodeId, to: 0 as NodeId }

/**
 * Counts the frames of the brokers' RPC connections, which also carry Raft. It omits handshakes, HTTP and Kafka, and
 * needs a cluster without a secret.
 */
export class TrafficMeter {
  #traffic = new Map<string, Map<string, Count>>()

  /** Create it before the cluster starts, because it does not see connections that are already open. */
  constructor(network: SimulatedNetwork) {
    network.tap = (from, to) => {
      const parser = new FrameParser(DEFAULT_LIMITS.frameBytesMax, RPC_VERSION, (frame) => {
        const kind = kindOf(frame)
        for (const name of [from, to]) this.#add(name, kind, FRAME_HEADER_BYTES + frame.payload.length)
      })
      let carriesFrames = [from, to].some((name) => name.startsWith('broker-')) ? undefined : false
      return (bytes) => {
        if (carriesFrames === undefined) carriesFrames = RPC_HANDSHAKE.test(bytes.toString('latin1'))
        else if (carriesFrames && bytes.length > 0) parser.push(bytes)
      }
    }
  }

  async during(action: () => Promise<unknown>): Promise<Traffic> {
    const traffic = (this.#traffic = new Map<string, Map<string, Count>>())
    await action()
    this.#traffic = new Map()
    return traffic
  }

  #add(name: string, kind: string, bytes: number): void {
    let kinds = this.#traffic.get(name)
    if (kinds === undefined) this.#traffic.set(name, (kinds = new Map<string, Count>()))
    let count = kinds.get(kind)
    if (count === undefined) kinds.set(kind, (count = { frames: 0, bytes: 0 }))
    count.frames++
    count.bytes += bytes
  }
}

/** Sums one kind, or all kinds whose first word is `prefix`. */
export function countOf(traffic: Traffic, name: string, prefix: string): Count {
  const sum = { frames: 0, bytes: 0 }
  for (const [kind, { frames, bytes }] of traffic.get(name) ?? []) {
    if (kind !== prefix && !kind.startsWith(`${prefix} `)) continue
    sum.frames += frames
    sum.bytes += bytes
  }
  return sum
}

function kindOf({ kind, method, payload }: Frame): string {
  if (kind === FrameKind.PING || kind === FrameKind.PONG) return 'RPC ping'
  if (method !== RpcMethod.RAFT) return `RPC ${METHOD_NAMES.get(method) ?? method}`
  if (!isMessageFrame(payload)) return 'Raft snapshot'
  const groups = decodeFrame(payload, ANY_LINK).flatMap(({ group }) => (group === STAMP_GROUP ? [] : +group))
  if (groups.length === 0) return 'Raft keep-alive'
  return groups.every((group) => group === METADATA_GROUP) ? 'Raft metadata' : 'Raft partitions'
}
