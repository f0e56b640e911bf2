import type { IncomingHttpHeaders } from 'node:http'
import type { SecureContext } from 'node:tls'
import { BUILD_VERSION } from '@sluice/foundation'
import type { ClusterSecrets } from './cluster-secrets.js'

/** The identity that this process presents on a connection. */
export interface RpcIdentity {
  /**
   * The id of this process's cluster. It is empty for an administrator, for a broker that has not joined a cluster, and
   * on connections between load balancers and managers.
   */
  readonly clusterId: string
  readonly nodeId: string
  readonly role: 'broker' | 'manager' | 'load-balancer' | 'admin'
  /**
   * The cluster secrets and TLS settings. If absent, this process does not authenticate itself, and admits every peer.
   */
  readonly credentials?: RpcCredentials | undefined
}

/** The credentials with which the processes of a cluster authenticate each other. */
export interface RpcCredentials {
  readonly secrets: ClusterSecrets
  /** The TLS settings. If absent, connections are not encrypted. */
  readonly tls?: RpcTls | undefined
}

export interface RpcTls {
  /** True if connections between processes use mutual TLS. */
  readonly isMutual: boolean
  /** True if clients without TLS are admitted too, while a cluster migrates to TLS. */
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

/** The error code for rejecting an RPC client that presents no cluster secret, or no required TLS certificate. */
export const SECRET_REQUIRED = 'CLUSTER_SECRET_REQUIRED'

const CLUSTER = 'x-sluice-cluster'
const NODE = 'x-sluice-node'
const ROLE = 'x-sluice-role'
const BUILD = 'x-sluice-version'
const NONCE = 'x-sluice-nonce'
const PROOF = 'x-sluice-proof'

/** The authentication headers of the RPC handshake (hello). They are empty if the sender has no cluster secret. */
export interface HelloProof {
  readonly nonce: string
  /**
   * The server's proof that it knows the cluster secret. It is empty in the client's request: the client sends its
   * proof on the connection, once it has the server's nonce.
   */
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
 * Returns the string that one side of an RPC handshake signs with the cluster secret. It names the signing side, so a
 * signature cannot be reflected back to its sender.
 */
export function helloStatement(speaker: 'caller' | 'callee', facts: HelloFacts): string {
  const { caller, callee, callerNonce, calleeNonce } = facts
  const sides = [caller, callee].flatMap(({ clusterId, nodeId, role }) => [clusterId, nodeId, role])
  return JSON.stringify(['sluice-hello', speaker, callerNonce, calleeNonce, ...sides])
}

/**
 * Returns the string that a server signs with the cluster secret when it rejects an RPC connection. The signature lets
 * a client act only on rejections from its own cluster.
 */
export function rejectionStatement(callerNonce: string, body: string): string {
  return JSON.stringify(['sluice-refusal', callerNonce, body])
}

/**
 * Returns the HTTP headers that prove that a rejection of an RPC connection comes from a process with the cluster
 * secret.
 */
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
