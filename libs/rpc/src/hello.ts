import type { IncomingHttpHeaders } from 'node:http'
import type { SecureContext } from 'node:tls'
import { BUILD_VERSION } from '@sluice/foundation'
import type { ClusterSecrets } from './cluster-secrets.js'

/** The identity that this process presents on a connection. */
export interface RpcIdentity {
  /**
   * Empty for an administrator, for a broker that has not joined a cluster, and between load balancers and managers.
   */
  readonly clusterId: string
  readonly nodeId: string
  readonly role: 'broker' | 'manager' | 'load-balancer' | 'admin'
  /** If absent, this side sends no proof and admits every peer. */
  readonly credentials?: RpcCredentials | undefined
}

/** The credentials with which the processes of a cluster authenticate each other. */
export interface RpcCredentials {
  readonly secrets: ClusterSecrets
  /** If absent, connections are not encrypted. */
  readonly tls?: RpcTls | undefined
}

export interface RpcTls {
  /** True if connections between processes use mutual TLS. */
  readonly isMutual: boolean
  /** True if callers without TLS are admitted too, while a cluster migrates to TLS. */
  readonly takesPlain: boolean
  /** The current certificate and the trusted certificate authorities. */
  readonly context: SecureContext
}

/** The identity that the other end of a connection claims. */
export interface RpcPeer {
  readonly clusterId: string
  readonly nodeId: string
  readonly role: string
  readonly remoteAddress: string
  /** The peer's release version, or an empty string if it did not send one. */
  readonly build: string
}

export const UPGRADE_PATH = '/rpc'

/** The error code for rejecting a caller that presents no secret. */
export const SECRET_REQUIRED = 'CLUSTER_SECRET_REQUIRED'

const CLUSTER = 'x-sluice-cluster'
const NODE = 'x-sluice-node'
const ROLE = 'x-sluice-role'
const BUILD = 'x-sluice-version'
const NONCE = 'x-sluice-nonce'
const PROOF = 'x-sluice-proof'

/** The authentication fields of a hello. They are empty if the sender has no secret. */
export interface HelloProof {
  readonly nonce: string
  /** Set by the callee only. The caller sends its proof on the connection, once it has the callee's nonce. */
  readonly proof: string
}

const NO_PROOF: HelloProof = { nonce: '', proof: '' }

export function helloHeaders(
  identity: RpcIdentity,
  { nonce, proof }: HelloProof = NO_PROOF,
): Record<string, string> {
  return {
    [CLUSTER]: identity.clusterId,
    [NODE]: identity.nodeId,
    [ROLE]: identity.role,
    [BUILD]: BUILD_VERSION,
    ...(nonce === '' ? {} : { [NONCE]: nonce }),
    ...(proof === '' ? {} : { [PROOF]: proof }),
  }
}

export function peerOf(headers: IncomingHttpHeaders, remoteAddress: string): RpcPeer {
  return {
    clusterId: text(headers[CLUSTER]),
    nodeId: text(headers[NODE]),
    role: text(headers[ROLE]),
    remoteAddress,
    build: text(headers[BUILD]),
  }
}

export function helloProofOf(headers: IncomingHttpHeaders): HelloProof {
  return { nonce: text(headers[NONCE]), proof: text(headers[PROOF]) }
}

/** The identities and nonces of both sides of a connection. */
export interface HelloFacts {
  readonly caller: Pick<RpcPeer, 'clusterId' | 'nodeId' | 'role'>
  readonly callee: Pick<RpcPeer, 'clusterId' | 'nodeId' | 'role'>
  readonly callerNonce: string
  readonly calleeNonce: string
}

/**
 * Returns the statement that one side proves. It names the speaker, so a proof cannot be reflected back to its sender.
 */
export function helloStatement(speaker: 'caller' | 'callee', facts: HelloFacts): string {
  const { caller, callee, callerNonce, calleeNonce } = facts
  const sides = [caller, callee].flatMap(({ clusterId, nodeId, role }) => [clusterId, nodeId, role])
  return JSON.stringify(['sluice-hello', speaker, callerNonce, calleeNonce, ...sides])
}

/**
 * Returns the statement that a callee proves when it rejects a connection. A caller acts only on rejections from its
 * own cluster.
 */
export function rejectionStatement(callerNonce: string, body: string): string {
  return JSON.stringify(['sluice-refusal', callerNonce, body])
}

/** Returns the headers that authenticate a rejection. */
export function rejectionProof(
  secrets: ClusterSecrets,
  callerNonce: string,
  body: string,
): Record<string, string> {
  return secrets.isSet && callerNonce !== ''
    ? { [PROOF]: secrets.prove(rejectionStatement(callerNonce, body)) }
    : {}
}

function text(value: string | string[] | undefined): string {
  return typeof value === 'string' ? value : ''
}
