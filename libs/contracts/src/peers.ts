/** The response of a broker's `GET /peers`, which a machine checks before it joins the cluster. */
export interface PeersView {
  readonly cluster_id: string
  /** The cluster secret's proof of `adminKeyStatement`, which reveals neither the secret nor the key. */
  readonly admin_key_proof: string
  /** False if no metadata leader confirmed that `brokers` is current. */
  readonly has_quorum: boolean
  /** This broker's version. */
  readonly version: string
  readonly feature_level: number
  /** Set if this broker connects to its peers without TLS. Version 0.10.0 omits it. */
  readonly calls_in_plaintext?: true
  readonly brokers: readonly {
    readonly broker_id: number
    readonly host: string
    readonly port: number
    readonly node_uuid: string
    /** True while the broker is being removed. */
    readonly is_leaving: boolean
  }[]
}

/** The response of a broker's `GET /removal?broker_id=…`. */
export interface RemovalView {
  readonly cluster_id: string
  /** True is final. False may be stale. */
  readonly removed: boolean
}

/** The response of a broker's `GET /reach?host=…&port=…`. */
export interface ReachResponse {
  /** Why the broker could not open a TCP connection to the address. Null if it could. */
  readonly failure: string | null
}

export function adminKeyStatement(adminKeyHash: string): string {
  return JSON.stringify(['sluice-admin-key', adminKeyHash])
}
