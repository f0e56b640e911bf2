import type { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createSecureContext, type SecureContext } from 'node:tls'
import type { CertificateExpiry } from '@sluice/contracts'
import { checkPrivateKey, decodeText, messageOf, parseCertificates, systemClock } from '@sluice/foundation'
import type { RpcTls } from '@sluice/rpc'
import type { Logger } from 'pino'
import { expiriesOf } from './certificate-expiry.js'
import { trustProblem } from './certificate-trust.js'
import type { EnvReader } from './env-reader.js'

/** The PEM contents of the certificate, key and CA files. */
interface CertificateTexts {
  readonly cert: string
  readonly key: string
  /** The CAs that issue the certificates of other processes. If undefined, peers are not asked for a certificate. */
  readonly ca: string | undefined
}

/** The paths of the certificate, key and CA files. */
type CertificateFiles = CertificateTexts

/** The validated contents of the certificate files. */
interface LoadedCertificate {
  readonly texts: CertificateTexts
  readonly context: SecureContext
  readonly chain: readonly X509Certificate[]
  readonly authorities: readonly X509Certificate[] | undefined
  readonly expiries: readonly CertificateExpiry[]
}

/** How often the files are checked for changes. */
const LOOK_MS = 60_000
const DAY_MS = 86_400_000
/** A CA file may be a bundle of hundreds. */
const EXPIRING_MAX = 10

/** The TLS certificate of this process. It is reloaded when its files change, so a renewal needs no restart. */
export class Certificates implements RpcTls {
  /** Whether plaintext connections from other machines are accepted too, while a cluster migrates to TLS. */
  readonly takesPlain: boolean
  /** How long before an expiry the warnings begin. */
  readonly warningMs: number
  readonly #files: CertificateFiles
  readonly #listeners: (() => void)[] = []
  #current: LoadedCertificate
  /** Identifies the day and the certificates of the last warnings about expiry. */
  #logged = ''

  /** @throws Error when a file is unreadable, empty or damaged, or the key does not match the certificate */
  constructor(files: CertificateFiles, takesPlain: boolean, warningMs: number) {
    this.warningMs = warningMs
    this.#files = files
    this.takesPlain = takesPlain
    this.#current = load(files, readAll(files))
  }

  get isMutual(): boolean {
    return this.#files.ca !== undefined
  }

  get texts(): CertificateTexts {
    return this.#current.texts
  }

  get context(): SecureContext {
    return this.#current.context
  }

  get expiries(): readonly CertificateExpiry[] {
    return this.#current.expiries
  }

  /** Returns the loaded certificates that have expired, or will soon. */
  expiring(now: number): readonly CertificateExpiry[] {
    return this.expiries.filter(({ expiresAt }) => expiresAt - now < this.warningMs).slice(0, EXPIRING_MAX)
  }

  onRenewed(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** Polls the files until the returned function is called. */
  watch(logger: Logger, everyMs = LOOK_MS): () => void {
    const reason = problemOf(this.#current)
    if (reason !== undefined)
      logger.warn({ file: this.#files.cert, reason }, 'peers may reject the certificate')
    this.#logExpiring(logger)
    const timer = systemClock.setInterval(() => {
      this.look(logger)
      this.#logExpiring(logger)
    }, everyMs)
    timer.unref()
    return () => systemClock.clearInterval(timer)
  }

  /** Reloads the files. If they are invalid, it warns and keeps the current certificate. */
  look(logger: Logger): void {
    try {
      const texts = readAll(this.#files)
      if (JSON.stringify(texts) === JSON.stringify(this.texts)) return
      const next = load(this.#files, texts)
      const problem = problemOf(next)
      // A valid certificate is never replaced by one that peers would reject. An invalid one is always replaced.
      if (problem !== undefined && problemOf(this.#current) === undefined) throw new Error(problem)
      this.#current = next
      for (const listener of this.#listeners) listener()
      if (problem === undefined) logger.info({ file: this.#files.cert }, 'the certificate was renewed')
      else
        logger.warn(
          { file: this.#files.cert, reason: problem },
          'the certificate was replaced, but peers may reject it',
        )
    } catch (error) {
      logger.warn(
        { file: this.#files.cert, reason: messageOf(error) },
        'cannot use the changed certificate files; keeping the previous certificate',
      )
    }
  }

  /** Logs once a day, and whenever a certificate is replaced or expires. */
  #logExpiring(logger: Logger): void {
    const now = systemClock.now()
    const expiring = this.expiring(now).map((one) => ({ ...one, isExpired: one.expiresAt < now }))
    const logged = JSON.stringify([Math.floor(now / DAY_MS), expiring])
    if (logged === this.#logged) return
    this.#logged = logged
    for (const { file, subject, expiresAt, isExpired, isNeeded } of expiring)
      logger[isExpired && isNeeded ? 'error' : 'warn'](
        { file, subject, expiresAt: new Date(expiresAt).toISOString() },
        isExpired ? 'a certificate has expired; renew it' : 'a certificate expires soon; renew it',
      )
  }
}

/** The names of the environment variables that hold the paths of a certificate, its key and the CA file. */
interface CertificateSettings {
  readonly cert: string
  readonly key: string
  readonly ca?: string
}

const OF_PROCESS: CertificateSettings = {
  cert: 'SLUICE_TLS_CERT_FILE',
  key: 'SLUICE_TLS_KEY_FILE',
  ca: 'SLUICE_TLS_CA_FILE',
}

/** The separate certificate that load balancers and Kafka listeners present to clients. */
export const CLIENT_CERTIFICATE: CertificateSettings = {
  cert: 'LOAD_BALANCER_TLS_CERT_FILE',
  key: 'LOAD_BALANCER_TLS_KEY_FILE',
}

/** Loads the certificate that the settings name, or returns undefined if they name none. */
export function readCertificates(
  reader: EnvReader,
  names: CertificateSettings = OF_PROCESS,
): Certificates | undefined {
  const fileOf = (name: string | undefined): string | undefined =>
    name === undefined || reader.string(name, { fallback: '' }) === '' ? undefined : reader.path(name)
  const cert = fileOf(names.cert)
  const key = fileOf(names.key)
  const ca = fileOf(names.ca)
  const takesPlain = reader.choice('SLUICE_TLS_OPTIONAL', ['false', 'true'], 'false') === 'true'
  // Let's Encrypt and cert-manager renew a certificate of 90 days when 30 are left.
  const warningMs = reader.integer('SLUICE_TLS_EXPIRY_WARNING_MS', {
    min: 0,
    max: 365 * DAY_MS,
    fallback: 21 * DAY_MS,
  })
  if (cert === undefined && key === undefined && ca === undefined) return undefined
  if (cert === undefined || key === undefined) {
    const use = ca === undefined ? 'must be set together' : `are required with ${names.ca ?? ''}`
    reader.reject(`${names.cert} and ${names.key} ${use}`)
    return undefined
  }
  try {
    return new Certificates({ cert, key, ca }, takesPlain, warningMs)
  } catch (error) {
    const settings = [names.cert, names.key, ...(ca === undefined ? [] : [names.ca])]
    reader.reject(`${settings.join(', ')}: ${messageOf(error)}`)
    return undefined
  }
}

function readAll({ cert, key, ca }: CertificateFiles): CertificateTexts {
  const read = (file: string): string => decodeText(readFileSync(file), file)
  return { cert: read(cert), key: read(key), ca: ca === undefined ? undefined : read(ca) }
}

function load(files: CertificateFiles, texts: CertificateTexts): LoadedCertificate {
  const chain = parseCertificates(texts.cert, files.cert)
  checkPrivateKey(chain[0]!, texts.key, files.key)
  const authorities = files.ca === undefined ? undefined : parseCertificates(texts.ca ?? '', files.ca)
  const expiries = expiriesOf(files, chain, authorities)
  return { texts, context: createSecureContext(texts), chain, authorities, expiries }
}

function problemOf({ chain, authorities }: LoadedCertificate): string | undefined {
  return trustProblem(chain, authorities, systemClock.now())
}
