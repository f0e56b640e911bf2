import type { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createSecureContext, type SecureContext } from 'node:tls'
import { checkPrivateKey, decodeText, messageOf, parseCertificates, systemClock } from '@sluice/foundation'
import type { RpcTls } from '@sluice/rpc'
import type { Logger } from 'pino'
import { trustProblem } from './certificate-trust.js'
import type { EnvReader } from './env-reader.js'

/** What the files of a certificate hold: PEM. */
interface CertificateTexts {
  readonly cert: string
  readonly key: string
  /** Of those who may certify other processes; `undefined`: nobody is asked for a certificate. */
  readonly ca: string | undefined
}

/** Their paths. */
type CertificateFiles = CertificateTexts

/** Files that were validated. */
interface LoadedCertificate {
  readonly texts: CertificateTexts
  readonly context: SecureContext
  readonly chain: readonly X509Certificate[]
  readonly authorities: readonly X509Certificate[] | undefined
}

/** How often the files are looked at. Milliseconds. */
const LOOK_MS = 60_000

/** The certificate of this process, as its files hold it now: whoever renews them need not restart anything. */
export class Certificates implements RpcTls {
  /** Connections without TLS are taken from other machines too, while a cluster changes over. */
  readonly takesPlain: boolean
  readonly #files: CertificateFiles
  readonly #listeners: (() => void)[] = []
  #current: LoadedCertificate

  /** @throws Error when a file is unreadable, empty or damaged, or the key does not match the certificate */
  constructor(files: CertificateFiles, takesPlain: boolean) {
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

  /** Calls `listener` whenever the files hold something else that can be used. */
  onRenewed(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** Looks at the files from now on. @returns ends that */
  watch(logger: Logger, everyMs = LOOK_MS): () => void {
    const reason = problemOf(this.#current)
    if (reason !== undefined)
      logger.warn({ file: this.#files.cert, reason }, 'peers may reject the certificate')
    const timer = setInterval(() => this.look(logger), everyMs)
    timer.unref()
    return () => clearInterval(timer)
  }

  /** Takes what the files hold now; what cannot be used changes nothing, and is told to the log. */
  look(logger: Logger): void {
    try {
      const texts = readAll(this.#files)
      if (JSON.stringify(texts) === JSON.stringify(this.texts)) return
      const next = load(this.#files, texts)
      const problem = problemOf(next)
      // A certificate that works is never given up for one that does not. One that does not work is always replaced.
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
        'the files of the certificate cannot be used: the one before stays',
      )
    }
  }
}

/** The names of the settings for a certificate. */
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

/** The certificate that the settings name; `undefined` for none. */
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
  if (cert === undefined && key === undefined && ca === undefined) return undefined
  if (cert === undefined || key === undefined) {
    const use = ca === undefined ? 'go together' : `are needed beside ${names.ca ?? ''}`
    reader.reject(`${names.cert} and ${names.key} ${use}`)
    return undefined
  }
  try {
    return new Certificates({ cert, key, ca }, takesPlain)
  } catch (error) {
    const settings = [names.cert, names.key, ...(ca === undefined ? [] : [names.ca])]
    reader.reject(`${settings.join(', ')}: ${messageOf(error)}`)
    return undefined
  }
}

function readAll({ cert, key, ca }: CertificateFiles): CertificateTexts {
  const read = (file: string): string => decodeText(readFileSync(file))
  return { cert: read(cert), key: read(key), ca: ca === undefined ? undefined : read(ca) }
}

function load(files: CertificateFiles, texts: CertificateTexts): LoadedCertificate {
  const chain = parseCertificates(texts.cert, files.cert)
  checkPrivateKey(chain[0]!, texts.key, files.key)
  const authorities = files.ca === undefined ? undefined : parseCertificates(texts.ca ?? '', files.ca)
  return { texts, context: createSecureContext(texts), chain, authorities }
}

function problemOf({ chain, authorities }: LoadedCertificate): string | undefined {
  return trustProblem(chain, authorities, systemClock.now())
}
