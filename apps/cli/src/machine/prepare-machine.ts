import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { type Clock, syncDirectory } from '@sluice/foundation'
import { type MachineBroker, machineBroker } from '../commands/known-brokers.js'
import {
  type ClusterState,
  newClusterId,
  versionWith,
  writeClusterFile,
} from '../data-directory/cluster-file.js'
import { type DataPaths, dataPaths } from '../data-directory/data-paths.js'
import type { ClusterSettings } from '../settings/settings.js'
import type { MachineShape } from '../supervisor/cluster-plan.js'
import { StartRejectedError } from '../supervisor/start-rejected.js'
import { checkNoFormerCluster } from './former-cluster.js'
import { JoinCheck } from './join-check.js'
import { type JoinToken, readJoinToken } from './join-token.js'
import { addressText, isSameAddress } from './machine-address.js'
import type { MachineCertificate } from './machine-certificate.js'
import { machineCredentials } from './machine-credentials.js'
import { JOIN_NEEDS_TOKEN, type MachineRequest } from '../settings/machine-request.js'
import {
  checkConfiguredSecrets,
  newToken,
  storedToken,
  storeSecrets,
  withRotatedAdminKeys,
  withStoredSecrets,
} from './machine-secrets.js'
import { checkPorts, machineSettings } from './machine-settings.js'
import { prepareTls } from './prepare-tls.js'
import { withIssuedCertificate } from './tls-env.js'

interface MachineParts {
  readonly settings: ClusterSettings
  readonly baseEnv: Readonly<Record<string, string>>
}

export interface PreparedMachine extends MachineParts {
  readonly clusterId: string
  readonly shape: MachineShape
  /** Undefined with `--tls off`. */
  readonly certificate: MachineCertificate | undefined
  /** Makes the data directory a machine's. The caller holds its lock. */
  readonly store: () => Promise<void>
}

/**
 * Checks that a machine can create, join or return to its cluster. It changes nothing, here or in the cluster.
 * @throws StartRejectedError, ConfigError
 */
export async function prepareMachine(
  parts: MachineParts & { readonly clock: Clock },
  request: MachineRequest,
  before: ClusterState | undefined,
): Promise<PreparedMachine> {
  const paths = dataPaths(parts.settings.dataDirectory)
  const stored = before?.machine
  const address = request.address ?? stored!.address
  const settings = machineSettings(parts.settings, request, address, before)
  const broker = machineBroker(paths.directory)
  checkDirectory(paths, request, before, broker)
  const token = chooseToken(parts, paths, request, before)
  const { clusterId } = token
  checkConfiguredSecrets(token, paths, parts.baseEnv)
  const tls = await prepareTls({
    ...parts,
    settings,
    request,
    address,
    stored,
    token,
    members: broker.members,
  })
  const credentials = machineCredentials(token, address.host, parts.baseEnv, tls.forPeers)
  await checkPorts(address, settings)

  const check = new JoinCheck({ address, clusterId, nodeUuid: broker.nodeUuid, credentials })
  const isFirst = stored === undefined ? request.join === undefined : stored.seeds.length === 0
  const brokerId = isFirst ? 1 : broker.id
  let seeds = stored?.seeds ?? []
  if (brokerId === undefined)
    seeds = await check.run([...(request.join ? [request.join.target] : []), ...seeds])
  else if (stored === undefined) await checkNoFormerCluster(address)
  else if (!isSameAddress(stored.address, address) && (await check.isRunningAt(stored.address)))
    throw new StartRejectedError(
      `${paths.directory} is a copy of the machine that is running at ${addressText(stored.address)}; join with an empty data directory`,
    )

  const { host, port, kafkaPort, databasePrefix, databaseUrls } = settings
  const isDatabaseExternal = databaseUrls.length > 0
  // An external server may also hold the databases of other machines, or that of this machine's predecessor.
  const suffix = isDatabaseExternal && broker.id === undefined ? randomBytes(6).toString('hex') : '1'
  const database =
    stored?.isDatabaseExternal === isDatabaseExternal ? stored.database : `${databasePrefix}${suffix}`
  const record = {
    address,
    seeds,
    kafkaPort,
    database,
    isDatabaseExternal,
    tls: tls.mode,
    hasServed: stored?.hasServed ?? false,
  }
  const peers = broker.members.length > 0 ? broker.members.filter(({ id }) => id !== brokerId) : seeds
  return {
    settings,
    baseEnv: withIssuedCertificate(withStoredSecrets(parts.baseEnv, paths), paths, tls.mode),
    clusterId,
    certificate: tls.certificate,
    shape: { record, brokerId, peers, peerHint: request.join?.target },
    store: async () => {
      await tls.certificate?.store()
      await storeSecrets({ ...token, authority: tls.certificate?.authority }, paths)
      if (stored !== undefined) return
      const { postgresUrl = null, processes = [] } = before ?? {}
      writeClusterFile(paths.clusterFile, {
        version: versionWith(record),
        clusterId,
        host,
        port,
        postgresUrl,
        machine: record,
        processes,
      })
      await syncDirectory(paths.directory)
    },
  }
}

function checkDirectory(
  { directory, clusterFile }: DataPaths,
  { join }: MachineRequest,
  before: ClusterState | undefined,
  broker: MachineBroker,
): void {
  if (broker.clusterId !== undefined && broker.clusterId !== before?.clusterId)
    throw new StartRejectedError(
      `${directory} holds a broker of cluster ${broker.clusterId}, but ${clusterFile} is missing or names another cluster; restore that file, or use an empty data directory`,
    )
  if (before === undefined) return
  if (before.machine !== undefined) {
    // The first machine's broker would otherwise bootstrap an empty cluster with the same id and secrets.
    if (before.machine.hasServed && broker.id === undefined)
      throw new StartRejectedError(
        `The broker's node.json in ${directory} is missing or damaged; restore it, or replace this machine with an empty data directory (see docs/operating/operations.md)`,
      )
    return
  }
  if (join !== undefined)
    throw new StartRejectedError(
      `${directory} belongs to the local cluster ${before.clusterId}; join with an empty data directory`,
    )
  const brokers = [...before.processes.filter(({ kind }) => kind === 'broker'), ...broker.members]
  if (broker.bootstrapMemberCount > 1 || brokers.some(({ id }) => id !== 1))
    throw new StartRejectedError(
      `The cluster in ${directory} has several brokers, but a machine runs one. Back it up with "sluice backup --url", restore it with "sluice restore --single", and start the restored directory with --address`,
    )
}

function chooseToken(
  { baseEnv }: MachineParts,
  paths: DataPaths,
  { join, address }: MachineRequest,
  before: ClusterState | undefined,
): JoinToken {
  const tokenFile = join?.tokenFile
  if (before?.machine === undefined) {
    if (join === undefined) return newToken(before?.clusterId ?? newClusterId(), paths, baseEnv)
    if (tokenFile === undefined) throw new StartRejectedError(JOIN_NEEDS_TOKEN)
    // A member may have moved to the address that it once joined.
    if (isSameAddress(address!, join.target))
      throw new StartRejectedError(
        '--join must name another machine of the cluster, not the one in --address',
      )
    return readJoinToken(tokenFile)
  }
  // The token's file may have been deleted after the join, and its secrets may have been rotated.
  const isTokenGone = tokenFile === undefined || (before.machine.seeds.length > 0 && !existsSync(tokenFile))
  const { clusterId } = isTokenGone ? before : readJoinToken(tokenFile)
  if (clusterId !== before.clusterId)
    throw new StartRejectedError(
      `${paths.directory} belongs to cluster ${before.clusterId}, but the join token is for cluster ${clusterId}; join with an empty data directory`,
    )
  return withRotatedAdminKeys(storedToken(clusterId, paths), paths, baseEnv)
}
