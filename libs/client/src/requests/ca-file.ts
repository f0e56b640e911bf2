import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js'

const CERTIFICATE_BEGIN = /(?=-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----)/

/**
 * Reads and validates the certificates of a CA file. Given an empty file, Node would silently trust the public root CAs
 * instead.
 * @returns at least one certificate, in PEM
 * @throws Error when the file cannot be read, has no certificate, or has a damaged one
 */
export function readCaFile(path: string): string[] {
  const text = legacyHookDecode(readFileSync(path))
  const blocks = `\n${text}`.split(CERTIFICATE_BEGIN).slice(1)
  if (blocks.length === 0) throw new Error(`the CA file ${path} contains no certificate in PEM format`)
  for (const [index, block] of blocks.entries()) {
    try {
      new X509Certificate(block)
    } catch (cause) {
      throw new Error(`certificate ${index + 1} of the CA file ${path} is damaged or incomplete`, { cause })
    }
  }
  return blocks
}
