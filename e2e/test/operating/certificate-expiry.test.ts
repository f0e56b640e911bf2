import { once } from 'node:events'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import os from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { ProcessReports, describeCertificates, EnvReader, Metrics, readCertificates } from '@sluice/service'
import kafkajs from 'kafkajs'
import { pino } from 'pino'
import { generate } from 'selfsigned'
import { type CertificateFiles, makeCertificate } from '../../src/harness/certificate-files.js'
import { sluice } from '../../src/harness/command.js'
import { LocalCluster } from '../../src/index.js'

const DAY_MS = 86_400_000
const inDays = (days: number): Date => new Date(Date.now() + days * DAY_MS)

let directory: string
beforeAll(async () => {
  directory = await mkdtemp(path.join(os.tmpdir(), 'sluice-expiry-'))
})
afterAll(() => rm(directory, { recursive: true, force: true }))

const settingsOf = ({ cert, key, ca }: CertificateFiles): Record<string, string> => ({
  SLUICE_TLS_CERT_FILE: cert,
  SLUICE_TLS_KEY_FILE: key,
  SLUICE_TLS_CA_FILE: ca,
})

/** Writes a certificate with an intermediate, and a CA file with its root and another. The numbers are days left. */
async function writeChain({
  leaf = 90,
  intermediate = 90,
  root = 90,
  other = 90,
}): Promise<CertificateFiles> {
  const issue = (name: string, days: number, issuer?: { readonly cert: string; readonly private: string }) =>
    generate([{ name: 'commonName', value: name }], {
      keyType: 'ec',
      algorithm: 'sha256',
      notBeforeDate: inDays(-100),
      notAfterDate: inDays(days),
      extensions: [{ name: 'basicConstraints', cA: name !== 'leaf' }],
      ...(issuer && { ca: { cert: issuer.cert, key: issuer.private } }),
    })
  const top = await issue('root', root)
  const middle = await issue('intermediate', intermediate, top)
  const own = await issue('leaf', leaf, middle)
  const files = { cert: `${directory}/cert`, key: `${directory}/key`, ca: `${directory}/ca` }
  await writeFile(files.cert, `${own.cert}\n${middle.cert}`)
  await writeFile(files.key, own.private)
  await writeFile(files.ca, `${(await issue('other', other)).cert}\n${top.cert}`)
  return files
}

async function load(days: Parameters<typeof writeChain>[0], env = {}) {
  const tls = readCertificates(new EnvReader({ ...settingsOf(await writeChain(days)), ...env }))!
  const lines: string[] = []
  const logger = pino({}, { write: (line: string) => void lines.push(line) })
  tls.watch(logger)()
  return { tls, logger, lines }
}

test.each([
  [{ leaf: 20 }, { kind: 'certificate', subject: 'CN=leaf', isNeeded: true }, 'expires soon'],
  [{ intermediate: 20 }, { kind: 'chain', subject: 'CN=intermediate', isNeeded: true }, 'expires soon'],
  [{ root: -1 }, { kind: 'ca', subject: 'CN=root', isNeeded: true }, 'has expired'],
  [{ other: -1 }, { kind: 'ca', subject: 'CN=other', isNeeded: false }, 'has expired'],
])('with the days %j left, a process reports and logs %j', async (days, expected, message) => {
  const { tls, lines } = await load(days)
  expect(tls.expiring(Date.now())).toMatchObject([expected])
  expect(lines.at(-1)).toMatch(new RegExp(`${expected.subject}.*${message}`))
})

test('short-lived certificates can have a shorter warning period', async () => {
  const { tls, lines } = await load({ leaf: 2 }, { SLUICE_TLS_EXPIRY_WARNING_MS: String(DAY_MS) })
  expect([...tls.expiring(Date.now()), ...lines]).toEqual([])
  expect(tls.expiring(inDays(1.5).getTime())).toHaveLength(1)
})

test('the reports and the metric follow a renewal, unless its chain has expired', async () => {
  const { tls, logger } = await load({ leaf: 1, other: 50 })
  const metrics = new Metrics({ component: 'broker', logger })
  describeCertificates(metrics, [tls, tls])
  const daysLeft = async (): Promise<readonly string[]> =>
    Array.from(
      (await metrics.text()).matchAll(/^sluice_certificate_expiry.*kind="(\w+)".* (\d+)$/gm),
      ([, kind, time]) => `${kind!} ${Math.round((Number(time) * 1000 - Date.now()) / DAY_MS)}`,
    ).sort()
  await writeChain({ intermediate: -1 })
  tls.look(logger)
  expect(await daysLeft()).toEqual(['ca 90', 'certificate 1', 'chain 90'])

  let elapsedMs = 0
  const clock = { now: () => Date.now(), monotonic: () => elapsedMs }
  const manager = new ProcessReports('manager', [tls], clock)
  const broker = new ProcessReports('broker', [], clock)
  broker.record(manager.current)
  expect(broker.current).toMatchObject([{ process: 'manager' }])
  await writeChain({ leaf: 60 })
  tls.look(logger)
  elapsedMs += 6000
  broker.record(manager.current)
  expect(broker.current).toEqual([])
  expect(await daysLeft()).toEqual(['ca 90', 'certificate 60', 'chain 90'])
})

test('the doctor names an expired certificate of a cluster that is not running', async () => {
  const env = settingsOf(await writeChain({ intermediate: -1 }))
  expect(await sluice(['doctor'], directory, env)).toMatchObject({
    code: 1,
    output: expect.stringMatching(/FAULT +The certificate "CN=intermediate" in .* expired/),
  })
})

describe('a cluster with optional TLS and expiring certificates', () => {
  let cluster: LocalCluster
  let forClients: CertificateFiles
  beforeAll(async () => {
    forClients = await makeCertificate(directory, 'public', { notAfterDate: inDays(3) })
    const env = {
      ...settingsOf(await makeCertificate(directory, 'internal', { notAfterDate: inDays(10) })),
      LOAD_BALANCER_TLS_CERT_FILE: forClients.cert,
      LOAD_BALANCER_TLS_KEY_FILE: forClients.key,
      SLUICE_TLS_OPTIONAL: 'true',
    }
    cluster = await LocalCluster.start({ brokers: 1, env })
  })
  afterAll(() => cluster.destroy())

  test('warns once of each certificate, and names every process that has it', async () => {
    await eventually(async () => {
      const { problems } = await cluster.api.must('GET', '/overview')
      const warnings = (problems as { kind: string }[]).filter(({ kind }) => kind === 'certificate_expiry')
      expect(warnings).toMatchObject([
        {
          severity: 'warning',
          summary: expect.stringContaining('"CN=public" of broker 1 expires in 3 days'),
          detail: expect.stringMatching(/by broker 1, load balancer [\d.:]+, and .*public-cert\.pem/),
        },
        { detail: expect.stringMatching(/(?=.*broker 1)(?=.*write man)(?=.*read man)(?=.*load balancer)/) },
      ])
    }, 30_000)
  })

  test('serves Kafka clients with and without TLS, beside a silent connection', async () => {
    const [host, port] = cluster.kafkaBrokers[0]!.split(':')
    await once(
      connect({ host: host!, port: Number(port) }).on('error', () => undefined),
      'connect',
    )
    for (const ssl of [false, { ca: await readFile(forClients.ca, 'utf8') }]) {
      const producer = new kafkajs.Kafka({
        brokers: [...cluster.kafkaBrokers],
        ssl,
        connectionTimeout: 30_000,
        logLevel: kafkajs.logLevel.NOTHING,
      }).producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
      await producer.connect()
      const sent = producer.send({ topic: 'both', messages: [{ value: 'x'.repeat(500_000) }] })
      expect(await sent.finally(() => producer.disconnect())).toMatchObject([{ errorCode: 0 }])
    }
  })
})
