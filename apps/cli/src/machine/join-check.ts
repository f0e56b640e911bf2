import { adminKeyStatement, type PeersView, type ReachResponse } from '@sluice/contracts'
import { BUILD_VERSION, networkReason } from '@sluice/foundation'
import { RUNNING_LEVELS, supports } from '@sluice/metadata'
import { fetchWithProof } from '@sluice/service'
import { BrokerClient, BrokerRejection } from '../recovery/broker-client.js'
import { QUORUM_REMEDY } from '../recovery/quorum-remedy.js'
import { hostAndPort } from '../supervisor/address.js'
import { StartRejectedError } from '../supervisor/start-rejected.js'
import { withHeldPorts } from './held-ports.js'
import { addressText, internalPorts, isSameAddress, type MachineAddress } from './machine-address.js'
import type { MachineCredentials } from './machine-credentials.js'

const CERTIFICATE_FAILURE = /CERT|SELF_SIGNED|UNABLE_TO/

interface JoinCheckParts {
  readonly address: MachineAddress
  readonly clusterId: string
  /** Identifies the broker's directory, if an interrupted join has created it. */
  readonly nodeUuid: string | undefined
  readonly credentials: MachineCredentials
}

/** Checks that a machine can take its place in a cluster, without changing anything on either side. */
export class JoinCheck {
  readonly #parts: JoinCheckParts
  readonly #client: BrokerClient

  constructor(parts: JoinCheckParts) {
    this.#parts = parts
    this.#client = new BrokerClient((address, path, request) =>
      fetchWithProof(`http://${address}${path}`, request, parts.credentials),
    )
  }

  /**
   * @param targets machines of the cluster, one of which must respond
   * @returns the addresses of the cluster's other brokers
   * @throws StartRejectedError
   */
  async run(targets: readonly MachineAddress[]): Promise<readonly MachineAddress[]> {
    const { address, nodeUuid } = this.#parts
    const { target, brokers } = await Promise.any(
      targets.map(async (one) => ({ target: one, brokers: await this.#brokersOf(one) })),
    ).catch((error: unknown) => {
      throw (error as AggregateError).errors[0]
    })
    const others = brokers.filter(({ node_uuid: uuid }) => uuid !== nodeUuid)
    const previous = others.find((one) => isSameAddress(one, address))
    if (previous?.is_leaving === true)
      throw new StartRejectedError(
        `Broker ${previous.broker_id} at ${addressText(address)} is still being removed. Retry when "sluice broker list" no longer shows it, or join at another address. On another machine, "sluice broker remove ${previous.broker_id} --force" shows what the removal waits for`,
      )
    if (previous !== undefined)
      throw new StartRejectedError(
        `The cluster already has broker ${previous.broker_id} at ${addressText(address)}, with another data directory. If that data is lost, run "sluice broker remove ${addressText(address)} --force" on another machine, and then retry`,
      )
    await withHeldPorts(address.host, internalPorts(address), async (servers) => {
      let connectionCount = 0
      for (const server of servers) server.on('connection', () => connectionCount++)
      await this.#checkInbound(target)
      await Promise.all(others.map((peer) => this.#checkPeer(peer, target)))
      if (connectionCount === 0)
        throw new StartRejectedError(
          `From ${addressText(target)}, the address ${addressText(address)} leads to another machine; correct --address`,
        )
    })
    return others.map(({ host, port }) => ({ host, port }))
  }

  /** Whether a broker with this machine's identity is running at an address. */
  async isRunningAt(address: MachineAddress): Promise<boolean> {
    const status = await this.#get(address, '/status').catch(() => undefined)
    return status !== undefined && (status as { readonly nodeUuid: string }).nodeUuid === this.#parts.nodeUuid
  }

  async #brokersOf(target: MachineAddress): Promise<PeersView['brokers']> {
    const { clusterId, credentials } = this.#parts
    const name = addressText(target)
    const remedy = `copy the file join-token from the data directory on ${target.host}`
    const view = (await this.#get(target, '/peers').catch((cause: unknown) => {
      if (cause instanceof BrokerRejection && cause.code === 'ROUTE_NOT_FOUND')
        throw new StartRejectedError(
          `Cannot join ${name}: port ${target.port} is not the broker of a machine. Omit the client port, as in "--join ${target.host}", or use the join command that "sluice status" prints there`,
          { cause },
        )
      const code = codesOf(cause).find((one) => CERTIFICATE_FAILURE.test(one))
      if (code !== undefined)
        throw new StartRejectedError(`Cannot join ${name}: ${certificateProblem(code, remedy)}`, { cause })
      throw new StartRejectedError(
        cause instanceof BrokerRejection && cause.code === 'CLUSTER_SECRET_REQUIRED'
          ? `${name} rejected the cluster secret in the join token; ${remedy}`
          : `Cannot join ${name}: ${networkReason(cause)}. Check that "sluice start --address" is running there with its broker on port ${target.port}, that the port is open, and that both machines use TLS or neither does`,
        { cause },
      )
    })) as PeersView
    if (view.cluster_id !== clusterId)
      throw new StartRejectedError(
        `${name} belongs to cluster ${view.cluster_id}, but the join token is for cluster ${clusterId}; ${remedy}`,
      )
    if (
      credentials.secrets.find(adminKeyStatement(credentials.adminKeyHash), view.admin_key_proof) ===
      undefined
    )
      throw new StartRejectedError(`The secrets in the join token differ from those of ${name}; ${remedy}`)
    checkLevel(name, view)
    if (view.calls_in_plaintext === true && credentials.tls?.isMutual === true && !credentials.tls.takesPlain)
      throw new StartRejectedError(
        `Cannot join ${name}: it still connects to other machines in plaintext, which this machine would reject. Add "--tls accept", or finish encrypting the cluster first`,
      )
    if (!view.has_quorum)
      throw new StartRejectedError(
        `Cannot join ${name}: it has no quorum among the cluster's machines (${view.brokers.map(addressText).join(', ')}). ${QUORUM_REMEDY}`,
      )
    return view.brokers
  }

  async #checkPeer(peer: MachineAddress, target: MachineAddress): Promise<void> {
    // A peer that the cluster cannot reach either is down, and may be the one that this machine replaces.
    if ((await this.#reachFailure(target, peer)) !== null) return
    try {
      await this.#checkInbound(peer)
    } catch (error) {
      // A peer that is resuming its own join holds its port with a placeholder, and then closes it for a moment.
      if (!wasDropped(error) && (await this.#reachFailure(target, peer)) === null) throw error
    }
  }

  async #checkInbound(peer: MachineAddress): Promise<void> {
    const { address } = this.#parts
    const ports = internalPorts(address)
    for (const port of ports) {
      const failure = await this.#reachFailure(peer, { host: address.host, port })
      if (failure !== null)
        throw new StartRejectedError(
          `${addressText(peer)} cannot connect to this machine at ${hostAndPort(address.host, port)}: ${failure}. Check --address, and open the ports ${ports.join(', ')} to the other machines`,
        )
    }
  }

  async #reachFailure(from: MachineAddress, { host, port }: MachineAddress): Promise<string | null> {
    try {
      return ((await this.#get(from, `/reach?host=${host}&port=${port}`)) as ReachResponse).failure
    } catch (cause) {
      throw new StartRejectedError(
        `This machine cannot connect to the cluster's broker at ${hostAndPort(from.host, from.port)}: ${networkReason(cause)}. Open that port to this machine, and retry`,
        { cause },
      )
    }
  }

  #get({ host, port }: MachineAddress, path: string): Promise<unknown> {
    return this.#client.request(hostAndPort(host, port), path)
  }
}

/** @throws StartRejectedError if this version does not support the cluster's feature level */
function checkLevel(name: string, { feature_level: level, version }: Partial<PeersView>): void {
  if (level === undefined || version === undefined)
    throw new StartRejectedError(
      `Cannot join ${name}: it does not report its version and feature level. Upgrade the cluster to version ${BUILD_VERSION} first`,
    )
  if (supports(RUNNING_LEVELS, level)) return
  const remedy =
    level > RUNNING_LEVELS.max
      ? `Install version ${version}, which that machine runs, and retry`
      : `Install version ${version}, which that machine runs, or upgrade the cluster and raise its level first`
  throw new StartRejectedError(
    `Cannot join ${name}: the cluster is at feature level ${level}, but this machine runs version ${BUILD_VERSION}, which runs at levels ${RUNNING_LEVELS.min} to ${RUNNING_LEVELS.max}. ${remedy}`,
  )
}

function certificateProblem(code: string, tokenRemedy: string): string {
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return 'its TLS certificate does not include that name. Use the join command that "sluice status" prints there'
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID')
    return `its TLS certificate is not valid at this time (${code}). Check the clocks of both machines`
  return `its TLS certificate is not from this machine's CA (${code}); ${tokenRemedy}. If the cluster uses your own certificates, set SLUICE_TLS_CERT_FILE, SLUICE_TLS_KEY_FILE and SLUICE_TLS_CA_FILE here too`
}

/** Whether a connection was accepted, and closed without a response. */
function wasDropped(error: unknown): boolean {
  return codesOf(error).some((code) => code === 'ECONNRESET' || code === 'UND_ERR_SOCKET')
}

/** Returns the codes of an error and its causes. */
function codesOf(error: unknown): readonly string[] {
  const { code, cause } = error as { readonly code?: unknown; readonly cause?: unknown }
  return [...(typeof code === 'string' ? [code] : []), ...(cause === undefined ? [] : codesOf(cause))]
}
