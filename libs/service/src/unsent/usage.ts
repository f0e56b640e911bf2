export interface Holder {
  /** Identifies the connections that share a quota: by their credential, or by their address if they have none. */
  readonly tenant: string
  /** Closes the connection, and logs the reason. */
  reject(reason: string): void
}

interface Share {
  readonly tenant: string
  amount: number
}

/** How much of a resource each connection and each tenant holds. */
export class Usage<Connection extends Holder = Holder> {
  readonly #holders = new Map<Connection, Share>()
  readonly #tenants = new Map<string, number>()
  #total = 0

  get total(): number {
    return this.#total
  }

  /** Changes a connection's amount, and returns the new one. `-Infinity` releases all of it. */
  add(holder: Connection, amount: number): number {
    const share = this.#holders.get(holder) ?? { tenant: holder.tenant, amount: 0 }
    const change = Math.max(amount, -share.amount)
    const tenantAmount = (this.#tenants.get(share.tenant) ?? 0) + change
    share.amount += change
    this.#total += change
    if (share.amount > 0) this.#holders.set(holder, share)
    else this.#holders.delete(holder)
    if (tenantAmount > 0) this.#tenants.set(share.tenant, tenantAmount)
    else this.#tenants.delete(share.tenant)
    return share.amount
  }

  heldBy(holder: Connection): number {
    return this.#holders.get(holder)?.amount ?? 0
  }

  amountOf(tenant: string): number {
    return this.#tenants.get(tenant) ?? 0
  }

  largest(): Readonly<Share> {
    let largest = { tenant: '', amount: 0 }
    for (const [tenant, amount] of this.#tenants) if (amount > largest.amount) largest = { tenant, amount }
    return largest
  }

  /** Returns the largest tenant's oldest holder, preferring those that have at least `amountMin`. The total must not be 0. */
  nextToEvict(amountMin = 0): Connection {
    const { tenant } = this.largest()
    let oldest: Connection | undefined
    for (const [holder, share] of this.#holders) {
      if (share.tenant !== tenant) continue
      if (share.amount >= amountMin) return holder
      oldest ??= holder
    }
    return oldest!
  }
}
