import { X509Certificate } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { checkPrivateKey, type Clock, messageOf, writeDurably } from '@sluice/foundation'
import { readKeyFile } from '../data-directory/admin-key.js'
import type { DataPaths } from '../data-directory/data-paths.js'
import type { Terminal } from '../terminal/terminal.js'
import { includesHost } from './certificate-names.js'

const DAY_MS = 86_400_000
/** A certificate is valid for this long before and after its issue, for wrong clocks. Apple's systems allow 825 days in all. */
const VALIDITY_MS = 365 * DAY_MS
const RENEWAL_AGE_MS = 30 * DAY_MS
const CHECK_INTERVAL_MS = 60_000

interface CertificateParts {
  /** The private key and the certificate of the cluster's CA, as PEM. */
  readonly authority: string
  readonly paths: DataPaths
  /** The name under which other machines reach this one. */
  readonly host: string
  /** Lists all names of the machine, which can change while it runs. */
  readonly names: () => readonly string[]
  readonly clock: Clock
}

/** The certificate that a machine issues to itself. It needs no other machine for that. */
export class MachineCertificate {
  readonly authority: string
  readonly issuer: X509Certificate
  readonly #parts: CertificateParts

  constructor(parts: CertificateParts) {
    this.#parts = parts
    this.authority = parts.authority
    this.issuer = new X509Certificate(parts.authority)
  }

  /** Returns a private key and a certificate as PEM: the stored ones, unless a renewal is due. Writes nothing. */
  async current(): Promise<string> {
    const { names, clock } = this.#parts
    const stored = this.#stored(names(), RENEWAL_AGE_MS)
    if (stored !== undefined) return stored
    const now = clock.now()
    const validity = { notBefore: new Date(now - VALIDITY_MS), notAfter: new Date(now + VALIDITY_MS) }
    return (await import('./x509.js')).issueCertificate(this.authority, names(), validity)
  }

  /** Writes the files that are missing or out of date. A machine with a full disk can start while its certificate is valid. */
  async store(): Promise<void> {
    const { paths, host } = this.#parts
    await update(paths.caKey, this.authority, 0o600)
    await update(paths.caCertificate, this.issuer.toString().trim(), 0o644)
    try {
      await this.#renew()
    } catch (error) {
      if (this.#stored([host], VALIDITY_MS) === undefined) throw error
    }
  }

  /** Renews the file, which the machine's processes reload, until the returned function is called. */
  keepRenewed(terminal: Pick<Terminal, 'notice'>, everyMs = CHECK_INTERVAL_MS): () => void {
    const file = this.#parts.paths.machineCertificate
    let isStopped = false
    let isFailing = false
    const check = async (): Promise<void> => {
      try {
        await this.#renew()
        isFailing = false
      } catch (error) {
        if (!isFailing)
          terminal.notice(`could not renew ${file} (${messageOf(error)}); retrying every minute`)
        isFailing = true
      }
      if (!isStopped) timer.refresh()
    }
    const timer = setTimeout(() => void check(), everyMs)
    return () => {
      isStopped = true
      clearTimeout(timer)
    }
  }

  async #renew(): Promise<void> {
    await update(this.#parts.paths.machineCertificate, await this.current(), 0o600)
  }

  /** Returns the stored file if it is intact, is from this CA, has the names, and was issued within `ageMsMax` of now. */
  #stored(names: readonly string[], ageMsMax: number): string | undefined {
    const { paths, clock } = this.#parts
    try {
      const pem = readKeyFile(paths.machineCertificate)
      const certificate = new X509Certificate(pem)
      checkPrivateKey(certificate, pem, paths.machineCertificate)
      // The age is negative after a clock that ran ahead has been corrected.
      const ageMs = clock.now() - (certificate.validToDate.getTime() - VALIDITY_MS)
      const isUsable =
        Math.abs(ageMs) < ageMsMax &&
        certificate.verify(this.issuer.publicKey) &&
        names.every((name) => includesHost(certificate, name))
      return isUsable ? pem : undefined
    } catch {
      return undefined
    }
  }
}

async function update(path: string, text: string, mode: number): Promise<void> {
  const content = `${text}\n`
  if (!existsSync(path) || readFileSync(path, 'latin1') !== content) await writeDurably(path, content, mode)
}
