import { readFileSync } from 'node:fs'
import { parseCertificates } from '@sluice/foundation'

/**
 * Checks the CA file that a connection string names in `sslrootcert`. The driver would trust the public roots in place of an
 * empty one.
 *
 * @throws Error when the file cannot be read or holds no usable certificate
 */
export function checkRootCertificate(connectionString: string): void {
  const file = URL.parse(connectionString)?.searchParams.getAll('sslrootcert').at(-1) ?? ''
  if (file !== '') parseCertificates(readFileSync(file, 'utf8'), `the sslrootcert file ${file}`)
}
