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
import { TokenVerifier } from '../src/token-verifier.js'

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

async function accepts(file: string | Buffer, alg: string, key: KeyObject | Buffer): Promise<boolean> {
  const token = await new SignJWT({ aud: 'sluice', exp: 2 }).setProtectedHeader({ alg, kid: 'one' }).sign(key)
  return (await new TokenVerifier(file, 'sluice').callerOf(token, 0)) !== undefined
}

test.each<[string, string | Buffer]>([
  ['PEM after a line of text', `subject=CN = idp\n${pem}`],
  ['PEM with a BOM and CRLF', `\uFEFF${pem.replaceAll('\n', '\r\n')}`],
  ['PEM in UTF-16', Buffer.from(`\uFEFF${pem}`, 'utf16le')],
  ['PEM in UTF-16 without a BOM', Buffer.from(pem, 'utf16le').swap16()],
  ['PEM on one line', pem.replaceAll('\n', ' ')],
  ['PEM as a quoted setting', `KEY=${JSON.stringify(pem)}`],
  ['PEM indented in YAML', `key: |\n${pem.replace(/^/gm, '  ')}`],
  ['PEM in base64', base64Of(pem)],
  ['a certificate after its attributes', `Bag Attributes\n${made.cert}`],
  ['a certificate in base64', base64Of(certificate.raw)],
  ['a certificate in DER', certificate.raw],
  ['DER', derOf(rsa.publicKey)],
  ['base64', base64],
  ['base64 in lines', base64.replace(/.{64}/g, '$&\r\n')],
  ['base64url in quotes', `"${derOf(rsa.publicKey).toString('base64url')}"`],
  ['hex', derOf(rsa.publicKey).toString('hex')],
  ['PKCS #1 in base64', base64Of(rsa.publicKey.export({ type: 'pkcs1', format: 'der' }))],
  ['a JWK', JSON.stringify(jwk)],
  ['a JWKS in UTF-16', Buffer.from(`\uFEFF${jwks}`, 'utf16le')],
])('a public key saved as %s verifies tokens, and is no secret', async (_form, file) => {
  expect(await accepts(file, 'RS256', rsa.privateKey)).toBe(true)
  expect(await accepts(file, 'HS256', Buffer.from(file.toString().trim()))).toBe(false)
  expect(await accepts(file, 'ES256', ec.privateKey)).toBe(false)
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

test.each([
  '<html>\r\n<head><title>404</title></head>\r\n<body><center>nginx</center></body>\r\n</html>',
  'Moved Permanently. Redirecting to /keys/',
  '<?xml version="1.0"?><Error><Code>AccessDenied</Code></Error>',
  'upstream connect error or disconnect/reset before headers',
])('the failed download %j is no secret', (file) => {
  expect(() => new TokenVerifier(file, 'sluice')).toThrow('downloaded in place of a key')
})

const sshKey = base64Of(Buffer.concat([Buffer.from('\0\0\0\x07ssh-rsa'), Buffer.from(jwk.n!, 'base64url')]))

test.each<[string, string | Buffer]>([
  ['PEM that is cut off', pem.slice(0, 200)],
  ['PEM without its beginning', pem.slice(200)],
  ['base64 that is cut off', base64.slice(0, 100)],
  ['base64 after a label', `public_key: ${base64}`],
  ['base64 twice', base64Of(base64)],
  ['DER that is cut off', derOf(rsa.publicKey).subarray(0, 200)],
  ['an OpenSSH key', `ssh-rsa ${sshKey} me@idp`],
  ['the base64 of an OpenSSH key', sshKey],
  ['XML', `<RSAKeyValue><Modulus>${jwk.n!}</Modulus></RSAKeyValue>`],
  ['the modulus alone', jwk.n!],
  ['a curve point', derOf(ec.publicKey).subarray(-65).toString('base64url')],
  ['a list of JWKs', JSON.stringify([jwk])],
  ['a JWKS after HTTP headers', `HTTP/1.1 200 OK\n\n${jwks}`],
  ['a JWKS that is cut off', jwks.slice(0, 100)],
  ['a JWKS in base64', base64Of(jwks)],
  ['a JWK in YAML', `kty: RSA\nn: ${jwk.n!}\ne: AQAB`],
  ['the URL of a JWKS', 'https://127.0.0.1/realms/shop/protocol/openid-connect/certs'],
  ['the path of a key', '/etc/sluice/identity-provider/public-key.pem'],
  ['an Ed448 key', base64Of(derOf(generateKeyPairSync('ed448').publicKey))],
  ['a public JWK for HS256', JSON.stringify({ ...jwk, alg: 'HS256' })],
  ['a secret for RS256', JSON.stringify({ kty: 'oct', k: 'a'.repeat(90), alg: 'RS256' })],
  ['a short secret for HS512', JSON.stringify({ kty: 'oct', k: 'a'.repeat(80), alg: 'HS512' })],
  ['a short RSA key', pemOf(generateKeyPairSync('rsa', { modulusLength: 1024 }).publicKey)],
  ['an empty file', ''],
])('%s is rejected', (_form, file) => {
  expect(() => new TokenVerifier(file, 'sluice')).toThrow(expect.objectContaining({ name: 'KeyFileError' }))
})

test('secrets keep their bytes, whatever their length and encoding', async () => {
  const secrets = [
    'correct horse battery staple, zwölf Äpfel',
    'our.very.long.and.secret.signing.key',
    `${'a'.repeat(32)}\r\n${'b'.repeat(32)}`,
  ]
  for (let seed = 0; seed < 200; seed++) {
    const outputLength = [24, 32, 48, 64, 65, 128][seed % 6]!
    const bytes = createHash('shake256', { outputLength }).update(String(seed)).digest()
    secrets.push(bytes.toString('hex'), bytes.toString('base64'), bytes.toString('base64url'))
  }
  for (const secret of secrets) expect(await accepts(`${secret}\n`, 'HS256', Buffer.from(secret))).toBe(true)
  const [phrase = ''] = secrets
  for (const encoding of ['utf8', 'utf16le'] as const)
    expect(await accepts(Buffer.from(`\uFEFF${phrase}\r\n`, encoding), 'HS256', Buffer.from(phrase))).toBe(
      true,
    )
})

test('a secret that looks like a public key can be declared as a JWK', async () => {
  const secret = Buffer.from('ssh-rsa is how this passphrase happens to begin')
  const file = JSON.stringify({ kty: 'oct', k: secret.toString('base64url') })
  expect(await accepts(file, 'HS256', secret)).toBe(true)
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
async function acceptedAlgorithms(file: string, secret: Buffer): Promise<string[]> {
  const accepted: string[] = []
  for (const { algorithms, privateKey } of [
    ...KEY_TYPES,
    { algorithms: HMAC_ALGORITHMS, privateKey: secret },
  ])
    for (const alg of algorithms) if (await accepts(file, alg, privateKey)) accepted.push(alg)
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
    const file = JSON.stringify({ kty: 'oct', k: secret.toString('base64url'), alg })
    expect(await acceptedAlgorithms(file, secret)).toEqual([alg ?? 'HS256'])
  },
)

test('a damaged key among several PEM keys is logged at startup, and the others verify tokens', async () => {
  const file = `${pem}-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n${pemOf(ec.publicKey)}`
  const warnings: string[] = []
  new TokenVerifier(file, 'sluice').start({ warn: (message) => warnings.push(message) })
  expect(warnings).toEqual([expect.stringContaining('PEM block 2 is damaged')])
  expect(await acceptedAlgorithms(file, Buffer.from(file))).toEqual([...RSA_ALGORITHMS, 'ES256'])
})
