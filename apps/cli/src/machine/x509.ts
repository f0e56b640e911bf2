// The X.509 library needs this polyfill before it loads.
import 'reflect-metadata'
import { createPrivateKey, KeyObject, type webcrypto, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import * as x509 from '@peculiar/x509'

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }

/** The CA does not depend on its creator's clock. Its end is the date for "no expiry" in RFC 5280, section 4.1.2.5. */
const AUTHORITY_VALIDITY = {
  notBefore: new Date('2000-01-01T00:00:00Z'),
  notAfter: new Date('9999-12-31T23:59:59Z'),
}

/** Returns the private key and the certificate of a new CA, as PEM. */
export async function createAuthority(commonName: string): Promise<string> {
  const keys = await newKeys()
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    ...AUTHORITY_VALIDITY,
    name: [{ CN: [commonName] }],
    keys,
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  })
  return pemOf(keys, certificate)
}

/** Returns a new private key and its certificate, for both sides of mutual TLS, as PEM. */
export async function issueCertificate(
  authority: string,
  names: readonly string[],
  validity: { readonly notBefore: Date; readonly notAfter: Date },
): Promise<string> {
  const issuer = new x509.X509Certificate(new X509Certificate(authority).toString())
  const issuerKey = createPrivateKey(authority).export({ type: 'pkcs8', format: 'der' })
  const keys = await newKeys()
  const certificate = await x509.X509CertificateGenerator.create({
    ...validity,
    subject: 'CN=Sluice machine',
    issuer: issuer.subjectName,
    publicKey: keys.publicKey,
    signingKey: await crypto.subtle.importKey('pkcs8', issuerKey, ALGORITHM, false, ['sign']),
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([
        x509.ExtendedKeyUsage.serverAuth,
        x509.ExtendedKeyUsage.clientAuth,
      ]),
      new x509.SubjectAlternativeNameExtension(names.map(alternativeName)),
      // Python rejects a certificate without key identifiers.
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  })
  return pemOf(keys, certificate)
}

function alternativeName(name: string): x509.JsonGeneralName {
  if (isIP(name) === 0) return { type: 'dns', value: name }
  // A URL spells an IPv6 address without a dotted suffix, which the library cannot parse.
  return { type: 'ip', value: isIP(name) === 4 ? name : new URL(`http://[${name}]`).hostname.slice(1, -1) }
}

function newKeys(): Promise<webcrypto.CryptoKeyPair> {
  return crypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify'])
}

function pemOf({ privateKey }: webcrypto.CryptoKeyPair, certificate: x509.X509Certificate): string {
  const key = KeyObject.from(privateKey).export({ type: 'pkcs8', format: 'pem' })
  return `${key}${certificate.toString('pem')}`.trim()
}
