import { PROVEN, type ProvenTable } from './proven-tables.js'

export const DIGEST_MODULUS = 2 ** 48
const SCOPES_SHOWN_MAX = 10

export interface Proof {
  readonly table: ProvenTable
  readonly scope: number
  readonly bucket: number
  count: number
  digest: number
}

export interface ProofSelection {
  readonly tables: readonly ProvenTable[]
  /** Defaults to all. */
  readonly scopes?: readonly number[] | undefined
  /** Defaults to all. */
  readonly buckets?: readonly number[] | undefined
}

/** The counts and digests of the rows that have been read. */
export class Tally {
  readonly #sums = new Map<string, Proof>()
  /** Saves a lookup for each of a scope's consecutive rows. */
  #last: Proof | undefined

  /** @param hash one row's hash, or the digest of `count` rows */
  add(
    table: ProvenTable,
    scope: number,
    hash: number,
    { count = 1, bucket = 0 }: { readonly count?: number; readonly bucket?: number } = {},
  ): void {
    let sum = this.#last
    if (sum?.table !== table || sum.scope !== scope || sum.bucket !== bucket) {
      const key = `${table} ${scope} ${bucket}`
      sum = this.#sums.get(key) ?? { table, scope, bucket, count: 0, digest: 0 }
      this.#sums.set(key, sum)
      this.#last = sum
    }
    sum.count += count
    sum.digest = (sum.digest + hash) % DIGEST_MODULUS
  }

  /** Subtracts the stored proofs, and returns the sums that do not cancel out. */
  differences(proofs: Iterable<Proof>): readonly Proof[] {
    for (const { table, scope, bucket, count, digest } of proofs)
      this.add(table, scope, -digest, { count: -count, bucket })
    const differences = [...this.#sums.values()].filter(({ count, digest }) => count !== 0 || digest !== 0)
    // A parent comes first, because the children of a missing row are not read.
    return differences.sort((a, b) => Number(PROVEN[a.table] !== null) - Number(PROVEN[b.table] !== null))
  }
}

export function scopesIn(differences: readonly Proof[], table: ProvenTable): readonly number[] {
  return [...new Set(differences.flatMap((proof) => (proof.table === table ? proof.scope : [])))]
}

export function incompleteMessage(table: string, scopes: readonly number[]): string {
  return `the table ${table} has missing or altered rows (scope ${scopes.slice(0, SCOPES_SHOWN_MAX).join(', ')})`
}

/** Returns the first scope that an `incompleteMessage` names. */
export function firstScopeIn(message: string): number | undefined {
  const digits = /\(scope (\d+)/.exec(message)?.[1]
  return digits === undefined ? undefined : Number(digits)
}
