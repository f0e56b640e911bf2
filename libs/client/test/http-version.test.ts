import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createSecureServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { generate } from 'selfsigned'
import { Sluice } from '../src/index.js'

const closers = new Closers()
afterEach(() => closers.closeAll())

test('every connection uses HTTP/1.1, although a gateway prefers HTTP/2', async () => {
  const { cert, private: key } = await generate([{ name: 'commonName', value: 'gateway' }], {
    algorithm: 'sha256',
    extensions: [{ name: 'subjectAltName', altNames: [{ type: 7, ip: '127.0.0.1' }] }],
  })
  const folder = mkdtempSync(join(tmpdir(), 'sluice-ca-'))
  closers.add('folder', () => rmSync(folder, { recursive: true }))
  const caFile = join(folder, 'ca.pem')
  writeFileSync(caFile, cert)
  const protocols = new Set<unknown>()
  const gateway = createSecureServer({ cert, key, allowHTTP1: true }, (_request, response) => {
    response.setHeader('content-type', 'application/json')
    response.end('{"status":"success"}')
  })
  gateway.on('secureConnection', ({ alpnProtocol }) => protocols.add(alpnProtocol))
  await once(gateway.listen(0, '127.0.0.1'), 'listening')
  closers.add('gateway', () => void gateway.close())
  const sluice = new Sluice(`https://127.0.0.1:${(gateway.address() as AddressInfo).port}`, { caFile })
  closers.add('client', () => sluice.close())

  await sluice.request('GET', '/topics')
  expect([...protocols]).toEqual(['http/1.1'])
})
