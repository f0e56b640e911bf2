import { ChangeGate } from '@sluice/foundation'
import type { Slices } from '@sluice/persistence'
import type { MemberParts } from '../member-parts.js'
import { sliceSpace } from '../health/disk-space.js'

interface Needs extends Pick<MemberParts, 'config' | 'stores'> {
  readonly slices: Slices | undefined
  readonly storedVersion: () => string
  /** Changes when the newest slice may have grown significantly. */
  readonly sizeVersion: () => string
}

/** Frees the disk space of deleted messages, without using more space than the disk has left. */
export class SpaceReclamation {
  readonly #needs: Needs
  readonly #tidying = new ChangeGate()
  readonly #deletion = new ChangeGate()
  #rolledVersion = ''

  constructor(needs: Needs) {
    this.#needs = needs
  }

  async tidy(): Promise<{ readonly dropped: number }> {
    const { config, slices, storedVersion } = this.#needs
    if (slices === undefined) return { dropped: 0 }
    const isLow = (await sliceSpace(config))?.isLow === true
    let result = { dropped: 0 }
    await this.#tidying.run(`${storedVersion()} ${isLow ? 'low' : ''}`, async () => {
      result = await slices.tidy()
      return slices.isSettled && !isLow
    })
    return result
  }

  /** Opens the next slice if flushes have filled the newest one. An idle broker makes no query. */
  async rollOver(): Promise<void> {
    const { slices, sizeVersion } = this.#needs
    const version = sizeVersion()
    if (version === this.#rolledVersion) return
    this.#rolledVersion = version
    await slices?.openNext()
  }

  /** Deletes the batches of removed replicas, unless space is low: that fills PostgreSQL's log, and frees no file. */
  async deleteLeftovers(signal: AbortSignal): Promise<void> {
    const { config, stores, storedVersion } = this.#needs
    await this.#deletion.run(storedVersion(), async () => {
      if ((await sliceSpace(config))?.isLow === true) return false
      await stores.leftovers.delete(signal)
      return true
    })
  }
}
