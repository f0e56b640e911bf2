import { once } from 'node:events'
import { createSecureServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { getCACertificates, setDefaultCACertificates } from 'node:tls'
import { afterEach, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { generate } from 'selfsigned'
import { jwksUrlSource } from '../src/key-sources.js'
import { Signer } from './mock-provider.js'

const closers = new Closers()
afterEach(() => closers.closeAll())

test('a download after a timeout uses a new connection, although the provider offers HTTP/2', async () => {
  const { cert, private: key } = await generate([{ name: 'commonName', value: 'provider' }], {
    algorithm: 'sha256',
    extensions: [{ name: 'subjectAltName', altNames: [{ type: 7, ip: '127.0.0.1' }] }],
  })
  const trusted = getCACertificates()
  setDefaultCACertificates([cert])
  closers.add('certificates', () => setDefaultCACertificates(trusted))
  let silentPort: number | undefined
  const provider = createSecureServer({ cert, key, allowHTTP1: true }, ({ socket }, response) => {
    silentPort ??= socket.remotePort
    if (socket.remotePort !== silentPort) response.end(JSON.stringify({ keys: [new Signer('first').jwk] }))
  })
  await once(provider.listen(0, '127.0.0.1'), 'listening')
  closers.add('provider', () => void provider.close())

  const source = jwksUrlSource(`https://127.0.0.1:${(provider.address() as AddressInfo).port}/keys`)
  await expect(source.load()).rejects.toThrow('no response within')
  expect((await source.load()).keys).toMatchObject([{ id: 'first' }])
})
