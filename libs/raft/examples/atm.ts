import { applyContext, replicated, ReplicatedDecodeError } from '@sluice/raft'

/** A rejected transaction. Nothing was changed. */
export class AtmError extends Error {
  override readonly name = 'AtmError'
}

interface Movement {
  readonly at: number
  readonly account: string
  readonly amount: number
}

/**
 * The replicated accounts of an ATM network, in whole cents. It has three invariants: no balance is negative, each
 * balance is the sum of the account's movements, and the sum of all balances equals deposits minus withdrawals.
 */
export class AtmNetwork {
  #balances = new Map<string, number>()
  #movements: Movement[] = []
  #deposited = 0
  #withdrawn = 0

  /** Deposits an amount, and returns the new balance. */
  @replicated deposit(account: string, amount: number): number {
    this.#deposited += positive(amount)
    return this.#move(account, amount)
  }

  @replicated withdraw(account: string, amount: number): number {
    this.#checkCovered(account, positive(amount))
    this.#withdrawn += amount
    return this.#move(account, -amount)
  }

  @replicated transfer(from: string, to: string, amount: number): void {
    if (from === to) throw new AtmError('the source and target accounts of a transfer must differ')
    this.#checkCovered(from, positive(amount))
    this.#move(from, -amount)
    this.#move(to, amount)
  }

  balance(account: string): number {
    return this.#balances.get(account) ?? 0
  }

  movements(account: string): readonly Movement[] {
    return this.#movements.filter((movement) => movement.account === account)
  }

  /** Returns the violated invariants, or an empty array if all hold. */
  brokenLaws(): string[] {
    const broken: string[] = []
    let total = 0
    for (const [account, balance] of this.#balances) {
      total += balance
      if (balance < 0) broken.push(`${account} is overdrawn by ${-balance}`)
      const sum = this.movements(account).reduce((of, { amount }) => of + amount, 0)
      if (sum !== balance)
        broken.push(`${account} has a balance of ${balance}, but its movements sum to ${sum}`)
    }
    if (total !== this.#deposited - this.#withdrawn)
      broken.push(`${total} in all accounts, ${this.#deposited} deposited, ${this.#withdrawn} withdrawn`)
    return broken
  }

  capture(): Iterable<unknown> {
    const head = [this.#deposited, this.#withdrawn, [...this.#balances]]
    return [head, [...this.#movements]]
  }

  restore(parts: readonly unknown[]): void {
    const [head, movements] = parts
    if (!Array.isArray(head) || !Array.isArray(movements))
      throw new ReplicatedDecodeError('the snapshot does not contain an ATM network')
    const [deposited, withdrawn, balances] = head as [number, number, [string, number][]]
    this.#deposited = deposited
    this.#withdrawn = withdrawn
    this.#balances = new Map(balances)
    this.#movements = movements as Movement[]
  }

  #checkCovered(account: string, amount: number): void {
    if (this.balance(account) < amount)
      throw new AtmError(`insufficient funds: ${account} has ${this.balance(account)}, but needs ${amount}`)
  }

  #move(account: string, amount: number): number {
    const balance = this.balance(account) + amount
    this.#balances.set(account, balance)
    this.#movements.push({ at: applyContext().timeMs, account, amount })
    return balance
  }
}

function positive(amount: number): number {
  if (!Number.isSafeInteger(amount) || amount <= 0)
    throw new AtmError('the amount must be a positive number of cents')
  return amount
}
