import { join } from 'node:path'
import type { KnownBroker } from '../commands/known-brokers.js'
import type { KafkaAddress } from '../data-directory/cluster-file.js'
import { internalPorts, type MachineAddress, MANAGER_PORT_OFFSETS } from '../machine/machine-address.js'
import type { MachineRecord } from '../machine/machine-record.js'
import { hostAndPort } from './address.js'
import { kafkaEnv, kafkaPortName, kafkaPortRequest, type KafkaShape } from './kafka-listener.js'
import type { PortRange, PortRequest } from './ports.js'
import { type ProcessPlan, processMarks } from './process-plan.js'

export interface ProcessScripts {
  readonly broker: string
  readonly writeManager: string
  readonly readManager: string
  readonly loadBalancer: string
}

export interface ClusterShape {
  readonly clusterId: string
  readonly dataDirectory: string
  readonly host: string
  readonly port: number
  /** Number of bootstrap members, which are numbered from 1. */
  readonly brokerCount: number
  /** Ids of the brokers that were permanently removed or evicted. */
  readonly givenUp?: ReadonlySet<number>
  readonly added?: readonly KnownBroker[]
  /** Numbers of the new brokers that are added to the cluster once it is running. */
  readonly joining?: readonly number[]
  readonly readManagerCount: number
  readonly writeManagerCount: number
  readonly loadBalancerCount: number
  /** Undefined if the brokers have no Kafka listeners. */
  readonly kafka?: KafkaShape | undefined
  /** Set if the processes are one machine of a larger cluster. There is then one of each kind. */
  readonly machine?: MachineShape | undefined
}

export interface MachineShape {
  readonly record: MachineRecord
  /** Undefined if the broker has yet to be added to the cluster. */
  readonly brokerId: number | undefined
  /** The last known addresses of the other brokers. */
  readonly peers: readonly MachineAddress[]
  /** The address at which the broker looks for peers that have moved. */
  readonly peerHint?: MachineAddress | undefined
}

/** In a local cluster, other machines must be able to reach nothing but the load balancers and the Kafka listeners. */
export const INTERNAL_HOST = '127.0.0.1'

const internalHost = ({ machine }: ClusterShape): string => machine?.record.address.host ?? INTERNAL_HOST

/** The first instance has no number in its name, so it keeps its port and log file when instances are added. */
const writeManagerName = (id: number): string => (id === 1 ? 'write-manager' : `write-manager-${id}`)
const loadBalancerName = (id: number): string => (id === 1 ? 'load-balancer' : `load-balancer-${id}`)
export const brokerName = (number: number): string => `broker-${number}`
const readManagerName = (id: number): string => `read-manager-${id}`

const ids = (count: number): number[] => Array.from({ length: count }, (_, index) => index + 1)

export function brokerNumbers({ brokerCount, added = [], joining = [] }: ClusterShape): number[] {
  return [...ids(brokerCount), ...added.map(({ number }) => number), ...joining]
}

/**
 * Lists the preferred ports of each process: its previous port, then its default port.
 * @param inner the optional port range for all processes except load balancers, and whether the embedded PostgreSQL is
 * used
 */
export function portRequests(
  shape: ClusterShape,
  before: ReadonlyMap<string, number>,
  inner: { readonly range: PortRange | undefined; readonly hasPostgres: boolean },
): PortRequest[] {
  const { range } = inner
  const request = (name: string, ...usual: number[]): PortRequest => {
    const had = before.get(name)
    return { name, preferred: had === undefined ? usual : [had, ...usual] }
  }
  const internal = [
    ...brokerNumbers(shape).map((number) => request(brokerName(number), 7000 + number)),
    ...ids(shape.writeManagerCount).map((id) => request(writeManagerName(id), 7100 + id)),
    ...ids(shape.readManagerCount).map((id) => request(readManagerName(id), 7200 + id)),
    // Without a range, PostgreSQL chooses its own port.
    ...(range !== undefined && inner.hasPostgres ? [request('postgres')] : []),
  ].map((one) => ({ ...one, range }))
  const loadBalancers = ids(shape.loadBalancerCount)
    .slice(1)
    .map((id) => request(loadBalancerName(id), Math.min(shape.port + id - 1, 65_535)))
  // Required ports are chosen first, then the ports of existing processes, so that a new process cannot take them.
  const rank = ({ name, remedy }: PortRequest): number =>
    remedy === undefined ? Number(before.has(name)) : 2
  return [...loadBalancers, ...internal, ...kafkaPortRequests(shape, before)].sort(
    (a, b) => rank(b) - rank(a),
  )
}

/** A machine's ports never move, because other machines and firewall rules depend on them. */
export function machinePorts({ address, kafkaPort }: MachineRecord): Map<string, number> {
  const [broker, writeManager, readManager] = internalPorts(address)
  const ports = new Map([
    [brokerName(1), broker],
    [writeManagerName(1), writeManager],
    [readManagerName(1), readManager],
  ])
  return kafkaPort === 'off' ? ports : ports.set(kafkaPortName(brokerName(1)), kafkaPort)
}

function kafkaPortRequests(shape: ClusterShape, before: ReadonlyMap<string, number>): PortRequest[] {
  const { kafka, givenUp, brokerCount } = shape
  if (kafka === undefined) return []
  return brokerNumbers(shape)
    .filter((number) => number > brokerCount || givenUp?.has(number) !== true)
    .map((number) => kafkaPortRequest(kafka, shape, { name: brokerName(number), number }, before))
}

function loadBalancerPorts(shape: ClusterShape, ports: ReadonlyMap<string, number>): number[] {
  return ids(shape.loadBalancerCount).map((id) =>
    id === 1 ? shape.port : portOf(ports, loadBalancerName(id)),
  )
}

/** Plans the managers and load balancers. They can start before the brokers, and then wait for them. */
export function planFront(
  shape: ClusterShape,
  ports: ReadonlyMap<string, number>,
  scripts: ProcessScripts,
): ProcessPlan[] {
  const { machine } = shape
  const host = internalHost(shape)
  const managerId = (id: number, port: number): string =>
    machine === undefined ? String(id) : hostAndPort(host, port)
  const brokers = [...ids(shape.brokerCount), ...(shape.added ?? []).map(({ number }) => number)]
    .map((id) => hostAndPort(host, portOf(ports, brokerName(id))))
    .concat(machine?.peers.map((peer) => hostAndPort(peer.host, peer.port)) ?? [])
    .join(',')
  const shared = { SLUICE_CLUSTER_ID: shape.clusterId, SLUICE_BROKERS: brokers }
  const writeManagers = ids(shape.writeManagerCount).map((id) => ({
    id,
    port: portOf(ports, writeManagerName(id)),
  }))
  const readManagers = ids(shape.readManagerCount).map((id) => ({
    id,
    port: portOf(ports, readManagerName(id)),
  }))
  return [
    ...writeManagers.map(({ id, port }) =>
      internal(shape, {
        name: writeManagerName(id),
        kind: 'write-manager',
        id,
        port,
        script: scripts.writeManager,
        env: {
          ...shared,
          WRITE_MANAGER_HOST: host,
          WRITE_MANAGER_PORT: String(port),
          WRITE_MANAGER_ID: managerId(id, port),
        },
      }),
    ),
    ...readManagers.map(({ id, port }) =>
      internal(shape, {
        name: readManagerName(id),
        kind: 'read-manager',
        id,
        port,
        script: scripts.readManager,
        env: {
          ...shared,
          READ_MANAGER_HOST: host,
          READ_MANAGER_PORT: String(port),
          READ_MANAGER_ID: managerId(id, port),
          ...(machine && { READ_MANAGER_EXPECT_FAULT_TOLERANCE: 'true' }),
        },
      }),
    ),
    ...loadBalancerPorts(shape, ports).map((port, i) => ({
      name: loadBalancerName(i + 1),
      kind: 'load-balancer' as const,
      id: i + 1,
      host: shape.host,
      port,
      script: scripts.loadBalancer,
      args: processMarks(shape.clusterId, loadBalancerName(i + 1)),
      env: {
        SLUICE_CLUSTER_ID: shape.clusterId,
        LOAD_BALANCER_HOST: shape.host,
        LOAD_BALANCER_PORT: String(port),
        LOAD_BALANCER_WRITE_MANAGERS: addressesOf(host, writeManagers),
        LOAD_BALANCER_READ_MANAGERS: addressesOf(host, readManagers),
        ...(machine && {
          LOAD_BALANCER_DISCOVERY_PORT_OFFSETS: `${MANAGER_PORT_OFFSETS.write},${MANAGER_PORT_OFFSETS.read}`,
        }),
      },
      // Do not require a quorum for publishing: a cluster that has lost its quorum must start so that it can be
      // recovered.
      readyPath: '/health/ready?publish=false',
    })),
  ]
}

export function planBrokers(
  shape: ClusterShape,
  ports: ReadonlyMap<string, number>,
  databaseUrls: ReadonlyMap<number, string>,
  scripts: ProcessScripts,
): ProcessPlan[] {
  const { clusterId, givenUp, added = [], joining = [], machine } = shape
  const host = internalHost(shape)
  const peerHint = machine?.peerHint
  const addressOf = ({ number, id }: KnownBroker): string =>
    `${id}=${hostAndPort(host, portOf(ports, brokerName(number)))}`
  const bootstrapMembers = ids(shape.brokerCount).map((number) => ({ number, id: number }))
  const plan = (number: number, id: number, env: Readonly<Record<string, string>>): ProcessPlan => {
    const port = portOf(ports, brokerName(number))
    const directory = join(shape.dataDirectory, brokerName(number))
    const kafka = shape.kafka && {
      host: shape.kafka.advertisedHost,
      port: portOf(ports, kafkaPortName(brokerName(number))),
    }
    return internal(shape, {
      // On a machine, a number in the name would be mistaken for the broker's id.
      name: machine === undefined ? brokerName(number) : 'broker',
      kind: 'broker',
      id,
      port,
      kafka,
      script: scripts.broker,
      env: {
        ...env,
        ...brokerEnv({ host, port }, directory, databaseUrls.get(number) ?? ''),
        ...kafkaEnv(shape.host, kafka),
        SLUICE_BROKERS: peerHint === undefined ? '' : hostAndPort(peerHint.host, peerHint.port),
      },
    })
  }
  if (machine !== undefined && machine.record.seeds.length > 0) {
    const joined = plan(1, machine.brokerId ?? 0, NO_BOOTSTRAP)
    return [machine.brokerId === undefined ? { ...joined, readyPath: WAITING_PATH } : joined]
  }
  return [
    ...bootstrapMembers
      .filter(({ id }) => givenUp?.has(id) !== true)
      .map(({ number, id }) =>
        plan(number, id, {
          SLUICE_CLUSTER_ID: clusterId,
          SLUICE_BOOTSTRAP_BROKERS: bootstrapMembers.map(addressOf).join(','),
          BROKER_PEERS: added.map(addressOf).join(','),
          BROKER_ID: String(id),
        }),
      ),
    ...added.map(({ number, id }) =>
      plan(number, id, {
        ...NO_BOOTSTRAP,
        BROKER_PEERS: [...bootstrapMembers, ...added].map(addressOf).join(','),
      }),
    ),
    ...joining.map((number) => ({ ...plan(number, number, NO_BOOTSTRAP), readyPath: WAITING_PATH })),
  ]
}

/** A broker that joins an existing cluster reads its identity from its data directory, or has none until it is added. */
const NO_BOOTSTRAP = { SLUICE_CLUSTER_ID: '', SLUICE_BOOTSTRAP_BROKERS: '', BROKER_ID: '', BROKER_PEERS: '' }
/** A broker is not ready until it has been added, so only its liveness is checked. */
const WAITING_PATH = '/health/live'

export function planExtraBroker(
  cluster: { readonly clusterId: string; readonly dataDirectory: string; readonly host: string },
  broker: { readonly port: number; readonly databaseUrl: string; readonly kafka: KafkaAddress | undefined },
  script: string,
): ProcessPlan {
  const name = `broker-extra-${broker.port}`
  const { clusterId, dataDirectory } = cluster
  return {
    name,
    kind: 'broker',
    id: broker.port,
    host: INTERNAL_HOST,
    port: broker.port,
    kafka: broker.kafka,
    script,
    args: processMarks(clusterId, name),
    env: {
      ...brokerEnv({ host: INTERNAL_HOST, port: broker.port }, join(dataDirectory, name), broker.databaseUrl),
      ...kafkaEnv(cluster.host, broker.kafka),
      ...NO_BOOTSTRAP,
    },
    readyPath: WAITING_PATH,
  }
}

function addressesOf(host: string, managers: readonly { readonly port: number }[]): string {
  return managers.map(({ port }) => `http://${hostAndPort(host, port)}`).join(',')
}

function brokerEnv(
  { host, port }: Pick<ProcessPlan, 'host' | 'port'>,
  dataDirectory: string,
  databaseUrl: string,
): Record<string, string> {
  return {
    BROKER_HOST: host,
    BROKER_ADVERTISED_HOST: host,
    BROKER_PORT: String(port),
    BROKER_DATA_DIR: dataDirectory,
    BROKER_DATABASE_URL: databaseUrl,
  }
}

function internal(shape: ClusterShape, plan: Omit<ProcessPlan, 'host' | 'args' | 'readyPath'>): ProcessPlan {
  return {
    ...plan,
    host: internalHost(shape),
    args: processMarks(shape.clusterId, plan.name),
    readyPath: '/health/ready',
  }
}

function portOf(ports: ReadonlyMap<string, number>, name: string): number {
  const port = ports.get(name)
  if (port === undefined) throw new Error(`no port was chosen for ${name}`)
  return port
}
