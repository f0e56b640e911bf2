import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DataLock, LockHeldError } from '../data-directory/data-lock.js'

/**
 * Reserves ports among the clusters of this machine, from the moment they are chosen until the cluster stops. Otherwise
 * another cluster could take the port of a process that is not listening yet.
 */
export class PortClaims {
  readonly #directory: string
  readonly #claims = new Map<number, DataLock>()

  /** @param directory holds one lock file per reserved port, and must be the same for all clusters on this machine */
  constructor(directory = join(tmpdir(), `sluice-ports-${process.getuid?.() ?? 0}`)) {
    this.#directory = directory
  }

  /** Reserves a port. Returns false if another running cluster has reserved it. */
  claim(port: number): boolean {
    if (this.#claims.has(port)) return true
    try {
      this.#claims.set(port, DataLock.take(join(this.#directory, String(port))))
      return true
    } catch (error) {
      if (error instanceof LockHeldError) return false
      throw error
    }
  }

  release(): void {
    for (const claim of this.#claims.values()) claim.release()
    this.#claims.clear()
  }
}
