import { createHmac, randomBytes, timingSafeEqual } from 'node:crypto'

/** A shorter secret could be brute-forced from an intercepted proof. */
const SECRET_CHARACTERS_MIN = 16
const SECRETS_MAX = 8
/** A list item that also admits processes without a secret. */
const NO_SECRET = 'none'

/** A cluster secret. It creates and verifies proofs, and cannot be read back, so it never appears in logs or errors. */
export class ClusterSecret {
  readonly #text: string

  constructor(text: string) {
    this.#text = text
  }

  /** Returns a 32-byte proof of knowing the secret, which is valid only for this statement. */
  prove(statement: string): Buffer {
    return createHmac('sha256', this.#text).update(statement).digest()
  }

  accepts(statement: string, proof: Uint8Array): boolean {
    const expected = this.prove(statement)
    return proof.length === expected.length && timingSafeEqual(proof, expected)
  }
}

export const PROOF_BYTES = 32

/**
 * The secrets with which the processes of a cluster authenticate each other. There are several during a rotation. Two
 * processes can connect if they have one secret in common.
 */
export class ClusterSecrets {
  /** No secret: every process is admitted. */
  static readonly NONE = new ClusterSecrets([], true)

  readonly #secrets: readonly ClusterSecret[]
  /** True if processes without a proof are admitted too. */
  readonly acceptsNone: boolean

  private constructor(secrets: readonly ClusterSecret[], acceptsNone: boolean) {
    this.#secrets = secrets
    this.acceptsNone = acceptsNone
  }

  /**
   * @param text secrets separated by commas or white space. The item `none` also admits processes without a secret.
   * @throws Error, whose message never contains the text
   */
  static parse(text: string): ClusterSecrets {
    const parts = text.split(/[\s,]+/).filter((part) => part !== '')
    const secrets = parts.filter((part) => part !== NO_SECRET)
    if (parts.length === 0) throw new Error('contains no secret')
    if (secrets.length > SECRETS_MAX) throw new Error(`contains more than ${SECRETS_MAX} secrets`)
    if (secrets.some((secret) => secret.length < SECRET_CHARACTERS_MIN))
      throw new Error(
        `each secret must have at least ${SECRET_CHARACTERS_MIN} characters, without white space or commas; generate one with: openssl rand -hex 32`,
      )
    return new ClusterSecrets(
      secrets.map((secret) => new ClusterSecret(secret)),
      secrets.length < parts.length,
    )
  }

  /** True if this process has at least one secret. */
  get isSet(): boolean {
    return this.#secrets.length > 0
  }

  /** Returns one proof per secret as comma-separated hex, because the peer may know only one of the secrets. */
  prove(statement: string): string {
    return this.#secrets.map((secret) => secret.prove(statement).toString('hex')).join(',')
  }

  /** Returns the first secret that matches one of the proofs, or `undefined` if the two sides have none in common. */
  find(statement: string, proofs: string): ClusterSecret | undefined {
    const shown = proofs.split(',', SECRETS_MAX).map((proof) => Buffer.from(proof.trim(), 'hex'))
    return this.#secrets.find((secret) => shown.some((proof) => secret.accepts(statement, proof)))
  }

  /** Returns true if the proof matches one of the secrets. */
  accepts(statement: string, proof: Uint8Array): boolean {
    return this.#secrets.some((secret) => secret.accepts(statement, proof))
  }
}

/** Returns a random nonce, which prevents a proof from being replayed. */
export function freshNonce(): string {
  return randomBytes(16).toString('hex')
}
