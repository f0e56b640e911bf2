import type { X509Certificate } from 'node:crypto'

/**
 * Returns why peers would reject a well-formed certificate, or undefined if they would accept it.
 *
 * @param chain the certificate, followed by its intermediates
 * @param authorities the CAs that peers are assumed to trust, or undefined if they are not known
 * @param now milliseconds since the epoch
 */
export function trustProblem(
  chain: readonly X509Certificate[],
  authorities: readonly X509Certificate[] | undefined,
  now: number,
): string | undefined {
  const { validFrom, validTo } = chain[0]!
  if (now < Date.parse(validFrom)) return `the certificate is not valid before ${validFrom}`
  if (now > Date.parse(validTo)) return `the certificate expired on ${validTo}`
  if (authorities === undefined || leadsToAuthority(chain, authorities)) return undefined
  return 'the certificate was not issued by a CA in the CA file'
}

function leadsToAuthority(
  chain: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): boolean {
  let certificate = chain[0]
  // A path uses each certificate of the chain at most once.
  for (let steps = chain.length; steps > 0 && certificate !== undefined; steps--) {
    const current = certificate
    const isIssuer = (other: X509Certificate): boolean =>
      current.checkIssued(other) && current.verify(other.publicKey)
    if (authorities.some((authority) => authority.raw.equals(current.raw) || isIssuer(authority))) return true
    certificate = chain.find(isIssuer)
  }
  return false
}
