import {
  type Entry,
  EntryKind,
  type NodeId,
  openWal,
  type RaftGroup,
  type RaftGroupId,
  RaftHost,
  type StateMachine,
  TcpTransport,
} from '@sluice/raft'
import { systemRandom } from '@sluice/foundation'
import { until } from '@sluice/e2e'
import { closedLoop } from '../../closed-loop.js'
import type { LayerLoad, RaftMemberSettings } from './layer-load.js'

/**
 * One node of a three-node Raft group with an empty state machine. The first node is the leader and generates the load.
 */

const LIMIT_MS = 30_000
const COMMAND_BYTES = 100
/** The log is truncated to `LOG_ENTRIES_KEPT` applied entries when it holds more than this many. */
const LOG_ENTRIES_MAX = 32_768
const LOG_ENTRIES_KEPT = 8192

const { index, ports, directory } = JSON.parse(process.argv[2]!) as RaftMemberSettings
const voters = ports.map((_, i) => (i + 1) as NodeId)
const nodeId = voters[index]!
const random = systemRandom()
const fail = (error: Error): never => {
  throw error
}

/** The callers that are waiting for a commit, by log index. */
const waiting = new Map<number, PromiseWithResolvers<undefined>>()
const machine: StateMachine = {
  apply(entries: readonly Entry[]) {
    for (const entry of entries) {
      if (entry.kind !== EntryKind.COMMAND) continue
      waiting.get(entry.index)?.resolve(undefined)
      waiting.delete(entry.index)
    }
    const last = entries.at(-1)?.index ?? 0
    if (last - group.log.compactedIndex > LOG_ENTRIES_MAX)
      host.compact(group, Math.min(last - LOG_ENTRIES_KEPT, group.compactionLimit()))
  },
  stateChanged: () => undefined,
}

const identity = { id: nodeId, uuid: new Uint8Array(16).fill(nodeId), bootEpoch: 1 }
const wal = await openWal({ directory, nodeUuid: identity.uuid, onFatal: fail })
const transport = new TcpTransport({
  identity: {
    ...identity,
    role: 'node',
    clusterId: new Uint8Array(16).fill(1),
    address: `127.0.0.1:${ports[index]!}`,
  },
  listen: { host: '127.0.0.1', port: ports[index]! },
  random,
})
const host = new RaftHost({ nodeId, store: wal, transport, random, onFatal: fail })
await transport.start({
  onUp: () => undefined,
  onDown: (peer) => host.peerDown(peer),
  onMessage: (peer, frame) => host.receive(peer, frame),
  onRequest: () => new Uint8Array(0),
  onRefused: () => undefined,
})
for (const [i, port] of ports.entries())
  if (i !== index) transport.addPeer({ id: voters[i]!, address: { host: '127.0.0.1', port } })
await until(
  () => transport.status().every(({ connected }) => connected),
  LIMIT_MS,
  () => 'the nodes of the Raft group did not connect to each other',
)
const group: RaftGroup = host.openGroup({
  id: 1 as RaftGroupId,
  uuid: new Uint8Array(16).fill(2),
  name: 'bench',
  voters,
  applied: 0,
  defersCommits: true,
  machine,
})
host.start()
if (index === 0) {
  group.campaign()
  await until(
    () => group.isLeader,
    LIMIT_MS,
    () => 'the first node of the Raft group did not become the leader',
  )
}

process.on('disconnect', () => process.exit(0))
process.on('message', (load) => void respond(load as LayerLoad))
process.send!({ isReady: true })

async function respond(load: LayerLoad): Promise<void> {
  process.send!(await closedLoop(load, commit))
}

function commit(): Promise<undefined> {
  const outcome = group.propose([Buffer.allocUnsafe(COMMAND_BYTES)])
  if (outcome.kind !== 'accepted') throw new Error(`a command was rejected: ${outcome.kind}`)
  const committed = Promise.withResolvers<undefined>()
  waiting.set(outcome.firstIndex, committed)
  return committed.promise
}
