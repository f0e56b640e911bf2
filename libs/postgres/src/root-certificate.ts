import { readFileSync } from 'node:fs'
import { parseCertificates } from '@sluice/foundation'

/**
 * Validates the CA file that a connection string names in `sslrootcert`. If the file were empty, the driver would
 * silently trust the public root CAs instead.
 *
 * @throws Error when the file cannot be read or holds no usable certificate
 */
export function checkRootCertificate(connectionString: string): void {
  const file = URL.parse(connectionString)?.searchParams.getAll('sslrootcert').at(-1) ?? ''
  if (file !== '') parseCertificates(readFileSync(file, 'utf8'), `the sslrootcert file ${file}`)
}
