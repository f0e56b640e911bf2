import { existsSync } from 'node:fs'
import { adminKeyOf } from '../data-directory/admin-key.js'
import type { DataPaths } from '../data-directory/data-paths.js'
import { restartCommand } from '../installation.js'
import type { MachineRecord } from '../machine/machine-record.js'
import { machineSummary } from '../machine/machine-summary.js'
import { describeTls } from '../machine/tls-text.js'
import { type ClusterSettings, isAnySet } from '../settings/settings.js'
import { httpAddress, reachable } from '../supervisor/address.js'
import type { Cluster } from '../supervisor/cluster.js'
import { kafkaBrokers } from '../supervisor/kafka-listener.js'

interface ReadyParts {
  readonly settings: ClusterSettings
  readonly baseEnv: Readonly<Record<string, string>>
  readonly machine: MachineRecord | undefined
}

/** Returns the lines that `sluice start` prints once its processes are ready. */
export async function describeReady(
  { settings, baseEnv, machine }: ReadyParts,
  paths: DataPaths,
  cluster: Cluster,
): Promise<string[]> {
  const hasTls = isAnySet(baseEnv, ['LOAD_BALANCER_TLS_CERT_FILE', 'SLUICE_TLS_CERT_FILE'])
  const scheme = hasTls ? 'https' : 'http'
  const address = httpAddress(settings.host, settings.port, scheme)
  // A TLS port accepts plaintext from this machine, so the examples work without a CA file.
  const localAddress = httpAddress(settings.host, settings.port)
  const others = cluster
    .entries()
    .flatMap(({ kind, port }) => (kind === 'load-balancer' && port !== null ? [port] : []))
    .filter((port) => port !== settings.port)
  // The commands register their own producer and consumer, so they work whatever ids the cluster has assigned.
  const examples = [
    'Try it in a second terminal, in this folder:',
    `npx sluice produce hello 'Hello, Sluice' --url '${localAddress}'`,
    `npx sluice consume hello --no-follow --url '${localAddress}'`,
    '',
  ]
  const command = restartCommand(paths.directory, settings.isSingle === true)
  return [
    `Sluice is ready: ${address}`,
    ...others.map((port) => `           and at: ${httpAddress(settings.host, port, scheme)}`),
    '',
    ...(adminKeyOf(paths, baseEnv) === undefined
      ? examples
      : ['Requests need an access key: see docs/operating/security.md', '']),
    `data     ${paths.directory}`,
    `console  ${address}/console`,
    ...describeKafka(settings, cluster),
    ...(existsSync(paths.adminKey) ? [`key      ${paths.adminKey} (admin key)`] : []),
    `logs     ${paths.logs}`,
    `stop     Ctrl-C; the data is kept, and ${machine ? 'sluice start restarts this machine' : `${command} restarts the cluster`}`,
    ...(machine ? describeTls(baseEnv, paths, address) : []),
    ...(machine ? ['', ...(await machineSummary(paths, machine.address, localAddress))] : []),
  ]
}

function describeKafka({ host, kafkaAdvertisedHost }: ClusterSettings, cluster: Cluster): string[] {
  const [bootstrap] = kafkaBrokers(cluster.entries())
  if (bootstrap === undefined) return []
  const line = `kafka    ${bootstrap} (bootstrap server)`
  return kafkaAdvertisedHost === undefined && reachable(host) !== host
    ? [line, '         for Kafka clients on other machines, set SLUICE_KAFKA_ADVERTISED_HOST']
    : [line]
}
