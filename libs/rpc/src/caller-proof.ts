import type { IncomingHttpHeaders } from 'node:http'
import { ClusterSecrets, freshNonce } from './cluster-secrets.js'
import {
  type HelloFacts,
  helloProofOf,
  helloStatement,
  rejectionStatement,
  type RpcIdentity,
  type RpcPeer,
} from './hello.js'

const NOTHING = Buffer.alloc(0)

/** The caller's side of the mutual proof of the cluster secret, for one connection attempt. */
export class CallerProof {
  /** Empty if the caller has no secret. */
  readonly nonce: string
  readonly #identity: RpcIdentity
  readonly #secrets: ClusterSecrets

  constructor(identity: RpcIdentity) {
    this.#identity = identity
    this.#secrets = identity.credentials?.secrets ?? ClusterSecrets.NONE
    this.nonce = this.#secrets.isSet ? freshNonce() : ''
  }

  /**
   * Verifies the callee's proof.
   * @returns the caller's proof, to be sent before the first frame. It is empty if no proof is needed, and `undefined`
   * if the callee does not know the secret.
   */
  respond(headers: IncomingHttpHeaders, callee: RpcPeer): Uint8Array | undefined {
    if (!this.#secrets.isSet) return NOTHING
    const { nonce, proof } = helloProofOf(headers)
    if (nonce === '') return this.#secrets.acceptsNone ? NOTHING : undefined
    const facts: HelloFacts = {
      caller: this.#identity,
      callee,
      callerNonce: this.nonce,
      calleeNonce: nonce,
    }
    return this.#secrets.find(helloStatement('callee', facts), proof)?.prove(helloStatement('caller', facts))
  }

  /** Returns true if a rejection is proven to come from this cluster, or if this process requires no proof. */
  believes(headers: IncomingHttpHeaders, body: string): boolean {
    if (this.#secrets.acceptsNone) return true
    const { proof } = helloProofOf(headers)
    return this.#secrets.find(rejectionStatement(this.nonce, body), proof) !== undefined
  }
}
