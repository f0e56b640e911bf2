import {
  createHash,
  createPrivateKey,
  generateKeyPairSync,
  type KeyObject,
  X509Certificate,
} from 'node:crypto'
import { expect, test } from '@jest/globals'
import { SignJWT } from 'jose'
import { generate } from 'selfsigned'
import { parsePublicKeys, parseSecret } from '../src/token-keys.js'
import { fixedVerifier } from './fixed-verifier.js'

const made = await generate([{ name: 'commonName', value: 'idp' }], { keySize: 2048, algorithm: 'sha256' })
const certificate = new X509Certificate(made.cert)
const rsa = { publicKey: certificate.publicKey, privateKey: createPrivateKey(made.private) }
const ec = generateKeyPairSync('ec', { namedCurve: 'P-256' })

const derOf = (key: KeyObject): Buffer => key.export({ type: 'spki', format: 'der' })
const pemOf = (key: KeyObject): string => key.export({ type: 'spki', format: 'pem' })
const base64Of = (content: string | Buffer): string => Buffer.from(content).toString('base64')
const pem = pemOf(rsa.publicKey)
const base64 = base64Of(derOf(rsa.publicKey))
const jwk = rsa.publicKey.export({ format: 'jwk' })
const jwks = JSON.stringify({ keys: [{ ...jwk, kid: 'one' }] })

async function accepts(
  file: string | Buffer,
  alg: string,
  key: KeyObject | Buffer,
  parse = parsePublicKeys,
): Promise<boolean> {
  const token = await new SignJWT({ aud: 'sluice', exp: 2 }).setProtectedHeader({ alg, kid: 'one' }).sign(key)
  return (await fixedVerifier(parse, file).callerOf(token, 0)) !== undefined
}

const KEY_FILE_ERROR = expect.objectContaining({ name: 'KeyFileError' })
const secretJwkOf = (secret: Buffer, alg?: string): string =>
  JSON.stringify({ kty: 'oct', k: secret.toString('base64url'), alg })

test.each<[string, string | Buffer]>([
  ['PEM', pem],
  ['PEM after a line of text', `subject=CN = idp\n${pem}`],
  ['PEM with a BOM and CRLF', `\uFEFF${pem.replaceAll('\n', '\r\n')}`],
  ['PEM in UTF-16', Buffer.from(`\uFEFF${pem}`, 'utf16le')],
  ['PKCS #1 in PEM', rsa.publicKey.export({ type: 'pkcs1', format: 'pem' })],
  ['a certificate after its attributes', `Bag Attributes\n${made.cert}`],
  ['a certificate in base64', base64Of(certificate.raw)],
  ['a certificate in DER', certificate.raw],
  ['DER', derOf(rsa.publicKey)],
  ['base64', base64],
  ['base64 in lines', base64.replace(/.{64}/g, '$&\r\n')],
  ['base64url in quotes', `"${derOf(rsa.publicKey).toString('base64url')}"`],
  ['a JWK', JSON.stringify(jwk)],
  ['a JWKS in UTF-16', Buffer.from(`\uFEFF${jwks}`, 'utf16le')],
])('a public key saved as %s verifies tokens, and is never a shared secret', async (_form, file) => {
  expect(await accepts(file, 'RS256', rsa.privateKey)).toBe(true)
  expect(await accepts(file, 'ES256', ec.privateKey)).toBe(false)
  for (const secret of [Buffer.from(file), Buffer.from(file.toString().trim()), derOf(rsa.publicKey)])
    expect(await accepts(file, 'HS256', secret)).toBe(false)
  expect(() => parseSecret(Buffer.from(file))).toThrow(KEY_FILE_ERROR)
})

test('an elliptic-curve key in base64 verifies tokens', async () => {
  expect(await accepts(base64Of(derOf(ec.publicKey)), 'ES256', ec.privateKey)).toBe(true)
})

test('each of several public keys verifies tokens, but only the first certificate of a chain', async () => {
  const both = pem + pemOf(ec.publicKey)
  expect([await accepts(both, 'RS256', rsa.privateKey), await accepts(both, 'ES256', ec.privateKey)]).toEqual(
    [true, true],
  )
  const leaf = await generate([{ name: 'commonName', value: 'leaf' }], { keySize: 2048, algorithm: 'sha256' })
  expect(await accepts(`${leaf.cert}\n${made.cert}`, 'RS256', rsa.privateKey)).toBe(false)
})

test.each<[string, string | Buffer]>([
  ['PEM that is cut off', pem.slice(0, 200)],
  ['PEM on one line', pem.replaceAll('\n', ' ')],
  ['DER that is cut off', derOf(rsa.publicKey).subarray(0, 200)],
  ['a list of JWKs', JSON.stringify([jwk])],
  ['a JWKS after HTTP headers', `HTTP/1.1 200 OK\n\n${jwks}`],
  ['a JWKS that is cut off', jwks.slice(0, 100)],
  ['an Ed448 key', base64Of(derOf(generateKeyPairSync('ed448').publicKey))],
  ['a public JWK for HS256', JSON.stringify({ ...jwk, alg: 'HS256' })],
  ['a public key declared as a secret', secretJwkOf(derOf(ec.publicKey))],
  ['a secret for RS256', secretJwkOf(Buffer.alloc(64, 'a'), 'RS256')],
  ['a short secret for HS512', secretJwkOf(Buffer.alloc(63, 'a'), 'HS512')],
  ['a short RSA key', pemOf(generateKeyPairSync('rsa', { modulusLength: 1024 }).publicKey)],
  ['a passphrase in Latin-1', Buffer.from('correct horse battery staple, zwölf Äpfel', 'latin1')],
  ['an empty file', ''],
  ['PEM in base64', Buffer.from(pemOf(ec.publicKey)).toString('base64')],
  ['DER in hex', derOf(ec.publicKey).toString('hex')],
  ['PKCS #1 in base64', rsa.publicKey.export({ type: 'pkcs1', format: 'der' }).toString('base64')],
  ['a JWKS in base64', Buffer.from(JSON.stringify({ keys: [jwk] })).toString('base64')],
])('%s is neither a public key nor a secret', (_form, file) => {
  for (const parse of [parsePublicKeys, parseSecret])
    expect(() => parse(Buffer.from(file))).toThrow(KEY_FILE_ERROR)
})

test.each([
  'our.very.long.and.secret.signing.key',
  secretJwkOf(Buffer.alloc(32, 'a')),
  'Moved Permanently. Redirecting to /keys/',
  base64.slice(0, 100),
  jwk.n!,
])('a file of public keys never yields a secret, and its error quotes nothing: %#', (text) => {
  expect(() => parsePublicKeys(Buffer.from(text))).toThrow(
    /^it has no public key in PEM, DER, base64, JWK or JWKS format. Save a public key as PEM. Only a secret that is never published belongs in SLUICE_JWT_SECRET_FILE$/,
  )
})

const SSH_KEY = 'AAAAC3NzaC1lZDI1NTE5AAAAIBc9o0yR1m3Vw5Zk2xq7TnLd8uYhGf4sJeWbPaXi6KvC'

test.each([
  ['HTML or XML', '<html>\r\n<head><title>502 Bad Gateway</title></head>\r\n</html>'],
  ['HTML or XML', 'HTTP/1.1 302 Found\n\n<a href="/login?next=%2Fsecret">Found</a>.'],
  ['HTML or XML', '<?xml version="1.0"?><Error><Code>AccessDenied</Code></Error>'],
  ['HTML or XML', '<md:EntityDescriptor><ds:X509Data>MIIC</ds:X509Data></md:EntityDescriptor>'],
  ['HTML or XML', '<?xml version="1.0"?><error code="404"/>'],
  ['HTML or XML', '<!DOCTYPE html><p>The requested page was not found'],
  ['a URL', 'https://idp.example.com/.well-known/jwks.json\n'],
  ['an SSH key', `ssh-ed25519 ${SSH_KEY} me@laptop\n`],
  ['an SSH key', `ecdsa-sha2-nistp256 ${SSH_KEY}`],
  ['an SSH key', `---- BEGIN SSH2 PUBLIC KEY ----\n${SSH_KEY}\n---- END SSH2 PUBLIC KEY ----`],
])('%s is a secret only if a JWK declares it one: %#', async (format, text) => {
  const secret = Buffer.from(text)
  expect(() => parseSecret(secret)).toThrow(`it is ${format}, which anybody could know`)
  expect(await accepts(secretJwkOf(secret), 'HS256', secret, parseSecret)).toBe(true)
})

test('a JSON array is not a secret', () => {
  const text = '[{"errorCode":"NOT_FOUND","message":"The resource does not exist"}]'
  expect(() => parseSecret(Buffer.from(text))).toThrow('it is JSON')
})

test('secrets keep their bytes, whatever their length and encoding', async () => {
  const secrets = [
    'correct horse battery staple, zwölf Äpfel',
    'our.very.long.and.secret.signing.key',
    '<q7>x:/9$Lw!2e</Z>#pT4&vB8://mN3^k>',
    `${'a'.repeat(32)}\r\n${'b'.repeat(32)}`,
  ]
  for (let seed = 0; seed < 200; seed++) {
    const outputLength = [24, 32, 48, 64, 65, 128][seed % 6]!
    const bytes = createHash('shake256', { outputLength }).update(String(seed)).digest()
    secrets.push(bytes.toString('hex'), bytes.toString('base64'), bytes.toString('base64url'))
  }
  for (const secret of secrets)
    expect(await accepts(`${secret}\n`, 'HS256', Buffer.from(secret), parseSecret)).toBe(true)
  const [phrase = ''] = secrets
  for (const encoding of ['utf8', 'utf16le'] as const)
    expect(
      await accepts(Buffer.from(`\uFEFF${phrase}\r\n`, encoding), 'HS256', Buffer.from(phrase), parseSecret),
    ).toBe(true)
})

const RSA_ALGORITHMS = ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512']
const HMAC_ALGORITHMS = ['HS256', 'HS384', 'HS512']
const KEY_TYPES = [
  { algorithms: RSA_ALGORITHMS, ...rsa },
  { algorithms: ['ES256'], ...ec },
  { algorithms: ['ES384'], ...generateKeyPairSync('ec', { namedCurve: 'P-384' }) },
  { algorithms: ['ES512'], ...generateKeyPairSync('ec', { namedCurve: 'P-521' }) },
  { algorithms: ['EdDSA', 'Ed25519'], ...generateKeyPairSync('ed25519') },
]

/** Signs a token with every algorithm, and returns the algorithms whose token the key file verifies. */
async function acceptedAlgorithms(file: string, secret: Buffer, parse = parsePublicKeys): Promise<string[]> {
  const accepted: string[] = []
  for (const { algorithms, privateKey } of [
    ...KEY_TYPES,
    { algorithms: HMAC_ALGORITHMS, privateKey: secret },
  ])
    for (const alg of algorithms) if (await accepts(file, alg, privateKey, parse)) accepted.push(alg)
  return accepted
}

test.each(KEY_TYPES)(
  'a key without "alg" verifies exactly $algorithms',
  async ({ algorithms, publicKey }) => {
    for (const file of [pemOf(publicKey), JSON.stringify({ keys: [publicKey.export({ format: 'jwk' })] })])
      expect(await acceptedAlgorithms(file, Buffer.from(file))).toEqual(algorithms)
  },
)

test.each(KEY_TYPES)('"alg" restricts a key to one of $algorithms', async ({ algorithms, publicKey }) => {
  for (const alg of algorithms) {
    const declared = { ...publicKey.export({ format: 'jwk' }), alg }
    for (const json of [declared, { keys: [declared] }])
      expect(await acceptedAlgorithms(JSON.stringify(json), derOf(publicKey))).toEqual(
        alg.startsWith('Ed') ? algorithms : [alg],
      )
  }
})

test.each([undefined, ...HMAC_ALGORITHMS])(
  'a secret with the "alg" %s verifies one algorithm',
  async (alg) => {
    const secret = Buffer.alloc(64, 'secret')
    expect(await acceptedAlgorithms(secretJwkOf(secret, alg), secret, parseSecret)).toEqual([alg ?? 'HS256'])
  },
)

test('a damaged key among several PEM keys is logged at startup, and the others verify tokens', async () => {
  const file = `${pem}-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n${pemOf(ec.publicKey)}`
  const warnings: string[] = []
  fixedVerifier(parsePublicKeys, file).start({ warn: (message) => warnings.push(message) })
  expect(warnings).toEqual([expect.stringContaining('PEM block 2 is damaged')])
  expect(await acceptedAlgorithms(file, Buffer.from(file))).toEqual([...RSA_ALGORITHMS, 'ES256'])
})
