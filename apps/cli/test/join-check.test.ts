import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { afterEach, expect, test } from '@jest/globals'
import { adminKeyStatement, type PeersView } from '@sluice/contracts'
import { BUILD_VERSION, freePorts } from '@sluice/foundation'
import { RUNNING_LEVELS } from '@sluice/metadata'
import { withHeldPorts } from '../src/machine/held-ports.js'
import { JoinCheck } from '../src/machine/join-check.js'
import { machineCredentials } from '../src/machine/machine-credentials.js'

const host = '127.0.0.1'
const clusterId = 'cluster'
const credentials = machineCredentials(
  { clusterId, clusterSecret: 's'.repeat(40), adminKey: 'k'.repeat(40) },
  host,
  {},
)
/** Below the ports that the kernel and other tests choose, because a machine needs three at fixed offsets. */
const address = { host, port: 6301 }
const broker = createServer()

afterEach(async () => {
  broker.removeAllListeners('request').closeAllConnections()
  await once(broker.close(), 'close')
})

/** Starts a broker that can reach its one peer. */
async function clusterWithPeer(fields: { [Name in keyof PeersView]?: PeersView[Name] | undefined } = {}) {
  const [port, peerPort] = (await freePorts(2)) as [number, number]
  const peer = { host, port: peerPort }
  const view = {
    cluster_id: clusterId,
    admin_key_proof: credentials.secrets.prove(adminKeyStatement(credentials.adminKeyHash)),
    has_quorum: true,
    version: BUILD_VERSION,
    feature_level: RUNNING_LEVELS.max,
    brokers: [{ ...peer, broker_id: 2, node_uuid: 'peer', is_leaving: false }],
    ...fields,
  }
  broker.on('request', ({ url }, response) => {
    if (url === '/peers') response.end(JSON.stringify(view))
    else
      connect(address)
        .end()
        .resume()
        .once('close', () => response.end('{"failure":null}'))
  })
  await once(broker.listen(port, host), 'listening')
  return {
    peer,
    check: () =>
      new JoinCheck({ address, clusterId, nodeUuid: undefined, credentials }).run([{ host, port }]),
  }
}

test('a peer that is checking its own join does not block this one', async () => {
  const { peer, check } = await clusterWithPeer()
  expect(await withHeldPorts(host, [peer.port], check)).toEqual([peer])
})

test('a peer that only the cluster can reach rejects the join', async () => {
  const { check } = await clusterWithPeer()
  await expect(check()).rejects.toThrow('Open that port to this machine')
})

test('a join at the address of a broker that is being removed is told so', async () => {
  const { check } = await clusterWithPeer({
    brokers: [{ ...address, broker_id: 3, node_uuid: 'old', is_leaving: true }],
  })
  await expect(check()).rejects.toThrow('is still being removed')
})

test('a cluster that reports no feature level rejects the join', async () => {
  const { check } = await clusterWithPeer({ feature_level: undefined, version: undefined })
  await expect(check()).rejects.toThrow(`Upgrade the cluster to version ${BUILD_VERSION} first`)
})

test.each([
  [RUNNING_LEVELS.max + 1, '9.0.0', 'and retry'],
  [RUNNING_LEVELS.min - 1, '0.9.0', 'or upgrade the cluster and raise its level first'],
])(
  'a cluster at feature level %i rejects the join, and names both versions',
  async (level, version, remedy) => {
    const { check } = await clusterWithPeer({ feature_level: level, version })
    await expect(check()).rejects.toThrow(
      `the cluster is at feature level ${level}, but this machine runs version ${BUILD_VERSION}, which runs at levels ${RUNNING_LEVELS.min} to ${RUNNING_LEVELS.max}. Install version ${version}, which that machine runs, ${remedy}`,
    )
  },
)
