import { decodeJson, encodeJson } from '../calls/binary.js'
import { type ClockReport, parseClockReport } from '../calls/clock-report.js'
import { brokerRpc, emptyJson, noBytes } from '../calls/define-rpc.js'
import { type Codec, rest } from '../calls/field.js'
import * as json from '../calls/json-shape.js'

const nodeInfo = json.object({
  /** Empty while the broker waits to be added to a cluster. */
  clusterId: json.string,
  /** Identifies the data directory. */
  nodeUuid: json.nonEmpty,
  brokerId: json.nullable(json.number),
  state: json.oneOf('waiting', 'serving'),
  /** The broker's `CLUSTER_PROTOCOL`. */
  protocol: json.number,
  /** False until the bootstrap members have agreed on their membership. */
  isPlaced: json.optional(json.boolean),
  /** The bootstrap members, as far as this broker knows them. */
  founders: json.optional(json.array(json.object({ id: json.number, uuid: json.string }))),
  /** Identifies the backup and the settings with which the broker was restored. */
  restoreDigest: json.optional(json.string),
  /** Number of partition replicas. */
  groups: json.optional(json.number),
  /** The feature levels that the build supports. */
  features: json.optional(json.object({ min: json.number, max: json.number })),
  /** The cluster's feature level, as stored on the broker's disk. */
  featureLevel: json.optional(json.number),
  version: json.optional(json.string),
  /** The version that created the data directory. Empty or absent if that was before 0.3.0. */
  since: json.optional(json.string),
})
export type NodeInfoResponse = json.Of<typeof nodeInfo>

const joinCall = json.object({
  clusterId: json.nonEmpty,
  brokerId: json.number,
  brokers: json.array(json.object({ id: json.number, host: json.string, port: json.number })),
})
export type NodeJoinCall = json.Of<typeof joinCall>

const deviceVitals = json.object({
  /** An upper bound on the recent latency. Absent if the device has been idle. */
  latencyMs: json.optional(json.nonNegative),
  /** The rate at which the broker writes its log. */
  bytesPerSecond: json.nonNegative,
  /** Asks the peers to measure their own devices, even if they are idle. */
  isSuspect: json.boolean,
})
export type DeviceVitals = json.Of<typeof deviceVitals>

/** The clock jumps that a broker has accepted, for the processes that have missed them. */
export const acceptedJumps = json.array(
  json.object({ from: json.number, to: json.number, sizeMs: json.nonNegative }),
)

/** What a broker tells its peers about its machine. */
const vitals = json.object({
  /** The machine's own clock with any NTP correction, in milliseconds since the epoch. */
  machineTime: json.number,
  /** The time that the broker uses. Absent until it has agreed on one with its peers. */
  clusterTime: json.optional(json.number),
  jumps: json.optional(acceptedJumps),
  /** The size of the last accepted jump, while some machine's clock has not made it. */
  contestedJumpMs: json.optional(json.number),
  /** Why the broker avoids leading. Later versions may add causes. */
  impairments: json.array(json.string),
  /** True if the broker would serve every request as a leader, in spite of its impairments. */
  isMildlyImpaired: json.optional(json.boolean),
  storage: json.optional(json.object({ disk: deviceVitals, database: deviceVitals })),
  /** The peers that have just responded, and those to which the broker has no connection. */
  links: json.optional(json.object({ reached: json.array(json.number), lost: json.array(json.number) })),
})
export type Vitals = json.Of<typeof vitals>

const clockReport: Codec<ClockReport> = {
  encode: encodeJson,
  decode: (payload) => parseClockReport(decodeJson(payload)),
}

export const NODE_RPCS = {
  NODE_INFO: brokerRpc({
    method: 20,
    retry: 'query',
    isCommonPath: true,
    request: noBytes,
    response: nodeInfo,
  }),
  /** Assigns a cluster and an id to a waiting broker. */
  NODE_JOIN: brokerRpc({
    method: 21,
    retry: 'idempotent',
    isCommonPath: true,
    request: joinCall,
    response: emptyJson,
  }),
  CLOCK: brokerRpc({
    method: 31,
    retry: 'query',
    isCommonPath: true,
    request: noBytes,
    response: clockReport,
  }),
  VITALS: brokerRpc({ method: 221, retry: 'query', isCommonPath: true, request: noBytes, response: vitals }),
  /** A one-way message with the sender's address, which opens each connection between brokers. */
  PEER_ADDRESS: brokerRpc({
    method: 215,
    retry: 'once',
    isCommonPath: true,
    request: json.object({ host: json.nonEmpty, port: json.positive }),
    response: noBytes,
  }),
  /** A one-way message between brokers, which `@sluice/raft` encodes. */
  RAFT: brokerRpc({ method: 30, retry: 'once', isCommonPath: true, request: rest, response: noBytes }),
}
