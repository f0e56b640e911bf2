import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { copyFile, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'
import { connect, type TLSSocket } from 'node:tls'
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { RpcMethod } from '@sluice/contracts'
import { systemRandom } from '@sluice/foundation'
import { ClusterSecrets, type RpcCredentials, RpcLink } from '@sluice/rpc'
import { createHttpService, EnvReader, Metrics, readCredentials, secureService } from '@sluice/service'
import { pino } from 'pino'
import { type CertificateFiles, makeCertificate } from '../../src/harness/certificate-files.js'
import { launchOf, sluice } from '../../src/harness/command.js'
import { LocalCluster } from '../../src/index.js'

let directory: string
let own: CertificateFiles
let other: CertificateFiles
let serverOnly: CertificateFiles

beforeAll(async () => {
  directory = await mkdtemp(path.join(os.tmpdir(), 'sluice-tls-'))
  own = await makeCertificate(directory, 'own')
  serverOnly = await makeCertificate(directory, 'server', { usage: { serverAuth: true } })
  other = await makeCertificate(directory, 'other', { usage: { serverAuth: true, clientAuth: true } })
})

afterAll(() => rm(directory, { recursive: true, force: true }))

const settingsOf = ({ cert, key, ca }: CertificateFiles): Record<string, string> => ({
  SLUICE_TLS_CERT_FILE: cert,
  SLUICE_TLS_KEY_FILE: key,
  SLUICE_TLS_CA_FILE: ca,
})

async function fileWith(content: string | Buffer): Promise<string> {
  const file = path.join(directory, `${randomUUID()}.pem`)
  await writeFile(file, content)
  return file
}

/** Returns certificate files of which one is malformed, with the expected error. */
async function malformedFiles(
  good: CertificateFiles,
): Promise<readonly (readonly [CertificateFiles, RegExp])[]> {
  const empty = await fileWith('')
  const authority = await readFile(good.ca, 'utf8')
  const { privateKey } = generateKeyPairSync('ed25519')
  const foreignKey = await fileWith(privateKey.export({ type: 'pkcs8', format: 'pem' }))
  return [
    [{ ...good, cert: empty }, /contains no certificate/],
    [{ ...good, cert: await fileWith('half a file') }, /contains no certificate/],
    [{ ...good, key: empty }, /contains no unencrypted private key/],
    [{ ...good, key: foreignKey }, /does not match the certificate/],
    [{ ...good, ca: empty }, /contains no certificate/],
    [{ ...good, ca: good.key }, /contains no certificate/],
    [
      { ...good, ca: await fileWith(`${authority}\n${authority.slice(0, 200)}`) },
      /certificate 2 of .* is damaged/,
    ],
  ]
}

test('no process starts with malformed files, and no client with a malformed CA file', async () => {
  for (const [wrong, reason] of await malformedFiles(own)) {
    const reader = new EnvReader(settingsOf(wrong))
    readCredentials(reader)
    expect(() => reader.finish()).toThrow(reason)
    if (wrong.ca !== own.ca)
      expect(() => new Sluice('https://127.0.0.1:1', { caFile: wrong.ca })).toThrow(reason)
  }
  const command = ['topic', 'list', '--url', 'https://127.0.0.1:1', '--ca-file', await fileWith('')]
  expect(await sluice(command, directory)).toMatchObject({
    code: 1,
    output: expect.stringContaining('contains no certificate'),
  })
})

test('a renewed certificate is reloaded, and an unusable one is ignored with a warning', async () => {
  const files = {
    cert: path.join(directory, 'now-cert.pem'),
    key: path.join(directory, 'now-key.pem'),
    ca: path.join(directory, 'now-ca.pem'),
  }
  const use = async ({ cert, key, ca }: CertificateFiles): Promise<void> => {
    await copyFile(ca, files.ca)
    await copyFile(cert, files.cert)
    await copyFile(key, files.key)
  }
  await use(own)
  const lines: string[] = []
  const logger = pino({}, { write: (line: string) => void lines.push(line) })
  const { tls } = readCredentials(new EnvReader(settingsOf(files)))
  const app = createHttpService({
    component: 'broker',
    logger,
    metrics: new Metrics({ component: 'broker', logger }),
    bodyLimitBytes: 1000,
    ready: () => true,
  })
  secureService(app, tls, logger)
  await app.listen({ host: '127.0.0.1', port: 0 })
  const { port } = app.server.address() as { port: number }
  const shown = async (): Promise<string | undefined> => {
    const socket = await new Promise<TLSSocket>((resolve, reject) => {
      const made = connect({ host: '127.0.0.1', port, rejectUnauthorized: false }, () => resolve(made))
      made.on('error', reject)
    })
    const { subject } = socket.getPeerCertificate()
    socket.destroy()
    return subject.CN as string
  }
  try {
    expect(await shown()).toBe('own')
    await use(other)
    tls!.look(logger)
    expect(await shown()).toBe('other')
    expect(lines.join()).toContain('the certificate was renewed')
    const rejected = [
      ...(await malformedFiles(other)),
      [{ ...own, ca: other.ca }, /not issued by a CA in the CA file/],
      [serverOnly, /lacks clientAuth;/],
      [await makeCertificate(directory, 'client', { usage: { clientAuth: true } }), /lacks serverAuth;/],
      [
        await makeCertificate(directory, 'expired', {
          notBeforeDate: new Date(0),
          notAfterDate: new Date(1000),
        }),
        /expired on/,
      ],
      [
        await makeCertificate(directory, 'early', {
          notBeforeDate: new Date('2048-01-01'),
          notAfterDate: new Date('2049-01-01'),
        }),
        /not valid before/,
      ],
    ] as const
    for (const [wrong, reason] of rejected) {
      await use(wrong)
      lines.length = 0
      tls!.look(logger)
      expect(lines).toEqual([expect.stringContaining('keeping the previous certificate')])
      expect(lines[0]).toMatch(reason)
      expect(await shown()).toBe('other')
    }
  } finally {
    await app.close()
  }
})

test('a TLS port at any loopback address accepts plaintext from its own machine', async () => {
  const logger = pino({ level: 'silent' })
  const metrics = new Metrics({ component: 'broker', logger })
  const app = createHttpService({
    component: 'broker',
    logger,
    metrics,
    bodyLimitBytes: 1,
    ready: () => true,
  })
  secureService(app, readCredentials(new EnvReader(settingsOf(own))).tls, logger)
  try {
    const url = await app.listen({ host: '127.0.0.2', port: 0 })
    expect((await fetch(`${url}/health/live`)).status).toBe(200)
  } finally {
    await app.close()
  }
})

describe('a cluster with certificates', () => {
  let cluster: LocalCluster

  beforeAll(async () => {
    const authorities = await Promise.all([own, serverOnly].map(({ ca }) => readFile(ca, 'utf8')))
    cluster = await LocalCluster.start({
      env: settingsOf({ ...own, ca: await fileWith(authorities.join('\n')) }),
    })
  })

  afterAll(() => cluster.destroy())

  test('is trusted only by clients that know its CA', async () => {
    const address = `https://127.0.0.1:${cluster.port}`
    const savedOnWindows = Buffer.from(`\uFEFF${await readFile(own.ca, 'utf8')}`, 'utf16le')
    const client = new Sluice(address, { caFile: await fileWith(savedOnWindows) })
    const distrustful = new Sluice(address, { caFile: other.ca, timeoutMs: 1000 })
    try {
      expect(await client.publish('orders', 'secretly')).toMatchObject({ offset: 0 })
      await expect(distrustful.publish('orders', 'never')).rejects.toThrow(/certificate/)
    } finally {
      await client.close()
      await distrustful.close()
    }
    const command = ['topic', 'list', '--url', address]
    expect(await sluice([...command, '--ca-file', own.ca], directory)).toMatchObject({ code: 0 })
  })

  test('has no process that another one distrusts', async () => {
    expect(cluster.output).not.toContain('do not trust each other')
    const { api } = cluster
    const topic_name = 'read'
    const producer_id = await api.registerProducer(topic_name)
    const consumer_id = await api.registerConsumer(topic_name)
    await api.must('POST', '/producer/produce', { producer_id, topic_name, message: 'm' })
    expect(await api.must('GET', '/consumer/consume', { consumer_id, topic_name })).toMatchObject({
      message: 'm',
    })
  })

  test('serves RPCs only to processes with a certificate from its CA', async () => {
    const clusterId = launchOf(cluster.process('write-manager')).env['SLUICE_CLUSTER_ID']!
    const ask = async (credentials: RpcCredentials | undefined): Promise<unknown> => {
      const link = new RpcLink({
        host: '127.0.0.1',
        port: cluster.process('broker').port,
        identity: { clusterId, nodeId: 'write-manager-1', role: 'manager', credentials },
        random: systemRandom(),
      })
      try {
        return await link.request(RpcMethod.NODE_INFO, Buffer.from('{}'), { timeoutMs: 10_000 })
      } finally {
        await link.close()
      }
    }
    const knowing = (files: CertificateFiles): RpcCredentials => {
      const { tls } = readCredentials(new EnvReader(settingsOf(files)))
      return { secrets: ClusterSecrets.NONE, tls }
    }
    expect(await ask(knowing(own))).toBeInstanceOf(Uint8Array)
    // The last client trusts the cluster's CA, but has a certificate from another.
    for (const credentials of [undefined, knowing(other), knowing({ ...other, ca: own.ca })])
      await expect(ask(credentials)).rejects.toMatchObject({ code: 'UNTRUSTED' })
    await expect(ask(knowing({ ...serverOnly, ca: own.ca }))).rejects.toThrow('does not allow clientAuth')
    const { port } = cluster.process('broker')
    expect((await fetch(`http://127.0.0.1:${port}/status`)).status).toBe(401)
    expect((await fetch(`http://127.0.0.1:${port}/health/live`)).status).toBe(200)
  })
})
