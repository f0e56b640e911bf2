import { createPrivateKey, X509Certificate } from 'node:crypto'
import { messageOf } from './errors.js'

const CERTIFICATE_BEGIN = /(?=-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----)/

/**
 * Parses and validates every certificate in a PEM string. Node's TLS module does not validate them: it skips what it
 * cannot parse, and trusts the public root CAs if the CA file is empty.
 *
 * @param name what the error calls the text, such as its path
 * @returns at least one certificate
 * @throws Error when there is no certificate, or one is damaged or truncated
 */
export function parseCertificates(pem: string, name: string): readonly X509Certificate[] {
  const blocks = `\n${pem}`.split(CERTIFICATE_BEGIN).slice(1)
  if (blocks.length === 0) throw new Error(`${name} contains no certificate in PEM format`)
  return blocks.map((block, index) => {
    try {
      return new X509Certificate(block)
    } catch (cause) {
      throw new Error(`certificate ${index + 1} of ${name} is damaged or incomplete`, { cause })
    }
  })
}

/**
 * Checks that a private key belongs to a certificate. Node's TLS module would accept an empty key, or a key of another
 * algorithm.
 *
 * @param name what the error calls the key, such as its path
 * @throws Error when the key cannot be parsed or does not match the certificate
 */
export function checkPrivateKey(certificate: X509Certificate, pem: string, name: string): void {
  let matches: boolean
  try {
    matches = certificate.checkPrivateKey(createPrivateKey(pem))
  } catch (cause) {
    throw new Error(`${name} contains no unencrypted private key in PEM format (${messageOf(cause)})`, {
      cause,
    })
  }
  if (!matches) throw new Error(`the private key in ${name} does not match the certificate`)
}
