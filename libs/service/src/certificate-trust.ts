import type { X509Certificate } from 'node:crypto'

/** The object identifiers of the extended key usages that TLS checks. */
const USAGES = { serverAuth: '1.3.6.1.5.5.7.3.1', clientAuth: '1.3.6.1.5.5.7.3.2' }

/**
 * Returns why peers would reject a well-formed certificate, or undefined if they would accept it.
 *
 * @param chain the certificate, followed by its intermediates
 * @param authorities the CAs that peers are assumed to trust, or undefined without mutual TLS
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
  const expired = trustPath(chain, authorities ?? []).find((one) => now > Date.parse(one.validTo))
  if (expired !== undefined) return `an issuer of the certificate expired on ${expired.validTo}`
  if (authorities === undefined) return undefined
  if (!leadsToAuthority(chain, authorities)) return 'the certificate was not issued by a CA in the CA file'
  return usageProblem(chain[0]!)
}

/** Returns a certificate and its issuers. Like OpenSSL, it prefers a renewed issuer to an expired one with the same key. */
export function trustPath(
  chain: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): readonly X509Certificate[] {
  const [trusted, sent] = [authorities, chain].map((some) =>
    some.toSorted((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo)),
  )
  const candidates = [...trusted!, ...sent!]
  const path = [chain[0]!]
  for (;;) {
    const last = path.at(-1)!
    const issuer = candidates.find((one) => isIssuedBy(last, one))
    if (issuer === undefined || isIssuedBy(last, last) || path.includes(issuer)) return path
    path.push(issuer)
  }
}

function isIssuedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey)
}

function usageProblem(certificate: X509Certificate): string | undefined {
  // Node's `keyUsage` is the extended key usage. A certificate without that extension allows every usage.
  const allowed = certificate.keyUsage as readonly string[] | undefined
  const missing = Object.entries(USAGES).flatMap(([name, id]) =>
    allowed?.includes(id) === false ? name : [],
  )
  if (missing.length === 0) return undefined
  return `the certificate's extended key usage lacks ${missing.join(' and ')}; mutual TLS needs a certificate with both serverAuth and clientAuth`
}

function leadsToAuthority(
  chain: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): boolean {
  let certificate = chain[0]
  // A path uses each certificate of the chain at most once.
  for (let steps = chain.length; steps > 0 && certificate !== undefined; steps--) {
    const current = certificate
    const isIssuer = (other: X509Certificate): boolean => isIssuedBy(current, other)
    if (authorities.some((authority) => authority.raw.equals(current.raw) || isIssuer(authority))) return true
    certificate = chain.find(isIssuer)
  }
  return false
}
