import { once } from 'node:events'
import { chmodSync, copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import os from 'node:os'
import path from 'node:path'
import { connect } from 'node:tls'
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { EnvReader, fetchWithProof, readCredentials } from '@sluice/service'
import { CLI } from '../../src/harness/cli-program.js'
import { sluice } from '../../src/harness/command.js'
import { freePort } from '../../src/harness/free-port.js'
import { NodeProcess } from '../../src/harness/node-process.js'

jest.setTimeout(600_000)

/** Plaintext from this address counts as coming from another machine. */
const OTHER_MACHINE = '127.0.0.9'
const PUBLISH_INTERVAL_MS = 1000

const running = new Map<number, NodeProcess>()
let directory: string
let port: number

beforeEach(async () => {
  directory = mkdtempSync(path.join(os.tmpdir(), 'sluice-encrypted-'))
  // PostgreSQL runs as another user if root starts it.
  chmodSync(directory, 0o755)
  port = await freePort(3)
})
afterEach(async () => {
  await Promise.all(Array.from(running.values(), (machine) => machine.stop()))
  running.clear()
  rmSync(directory, { recursive: true, force: true })
}, 120_000)

const fileOf = (id: number, name: string): string => path.join(directory, `machine-${id}`, name)
const read = (id: number, name: string): string => readFileSync(fileOf(id, name), 'utf8').trim()
const joining = (id: number): string =>
  `--join 127.0.0.${id}:${port + 1} --join-token-file ${fileOf(id, 'join-token')}`

/** Starts or restarts the machine at `127.0.0.<id>`, and waits until it has printed a text. */
async function start(
  id: number,
  flags = '',
  env: NodeJS.ProcessEnv = {},
  text = 'To add a machine',
): Promise<NodeProcess> {
  await running.get(id)?.stop()
  const command = `start --address 127.0.0.${id}:${port + 1} --port ${port} --kafka-port ${port + 2} ${flags}`
  const machine = new NodeProcess([CLI, ...command.trim().split(' '), '--data-dir', fileOf(id, '')], env)
  running.set(id, machine)
  await machine.logged(text)
  return machine
}

async function run(id: number, command: string): Promise<string> {
  const { code, output } = await sluice([...command.split(' '), '--data-dir', fileOf(id, '')], directory)
  if (code !== 0) throw new Error(output)
  return output
}

async function plaintextStatus(id: number, at = port): Promise<number | undefined> {
  const request = get(`http://127.0.0.${id}:${at}/health/live`, { localAddress: OTHER_MACHINE, agent: false })
  const [response] = (await once(request, 'response')) as [IncomingMessage]
  return response.resume().statusCode
}

/** Verifies the certificate of a port with the CA, and returns its serial number. */
async function serialAt(id: number, at: number): Promise<string> {
  const socket = connect({ host: `127.0.0.${id}`, port: at, ca: read(2, 'ca.pem') })
  await once(socket, 'secureConnect')
  const { serialNumber } = socket.getPeerCertificate()
  socket.destroy()
  return serialNumber
}

test('a new cluster is encrypted on every port, and replaces its certificates while it serves', async () => {
  const { output } = await start(2)
  expect(output).toContain(`new Sluice('https://127.0.0.2:${port}', { caFile: 'ca.pem' })`)
  expect(output).toContain(fileOf(2, 'ca.pem'))
  await start(3, joining(2))
  const httpPorts = [port, port + 1, port + 101, port + 201]
  expect(await Promise.all(httpPorts.map((at) => plaintextStatus(3, at)))).toEqual([400, 400, 400, 400])
  expect(JSON.parse(read(3, 'cluster.json'))).toMatchObject({ version: 3, machine: { tls: 'auto' } })

  // The holder of an old join token can issue a certificate, but lacks the current secret.
  const certificate = fileOf(2, 'machine.pem')
  const files = {
    SLUICE_TLS_CERT_FILE: certificate,
    SLUICE_TLS_KEY_FILE: certificate,
    SLUICE_TLS_CA_FILE: fileOf(2, 'ca.pem'),
  }
  const credentials = readCredentials(new EnvReader({ ...files, SLUICE_CLUSTER_SECRET: 'o'.repeat(32) }))
  expect((await fetchWithProof(`http://127.0.0.3:${port + 1}/status`, {}, credentials)).status).toBe(401)

  const serials = (): Promise<string[]> => Promise.all([...httpPorts, port + 2].map((at) => serialAt(3, at)))
  const [first] = await serials()
  rmSync(fileOf(3, 'machine.pem'))
  const client = new Sluice(`https://127.0.0.3:${port}`, {
    key: read(2, 'admin.key'),
    caFile: fileOf(2, 'ca.pem'),
  })
  let sent = ''
  try {
    for (let i = 0; (await serials()).includes(first!); i++) {
      await client.publish('orders', `${i}`, { key: 'one' })
      sent += `${i}\n`
      await delay(PUBLISH_INTERVAL_MS)
    }
  } finally {
    await client.close()
  }
  expect(await run(2, 'consume orders --no-follow')).toBe(sent)
  expect(await run(3, 'verify')).toMatch(/orders.* same/)
  expect(await run(3, 'status')).toContain(`public address https://127.0.0.3:${port}`)

  // An operator's own machine has the secret and the CA, but no certificate.
  const env = {
    SLUICE_CLUSTER_SECRET_FILE: fileOf(2, 'cluster.secret'),
    SLUICE_TLS_CA_FILE: fileOf(2, 'ca.pem'),
  }
  const verify = new NodeProcess(
    [
      CLI,
      'verify',
      '--broker',
      ...[2, 3].map((id) => `127.0.0.${id}:${port + 1}`),
      '--data-dir',
      fileOf(9, ''),
    ],
    env,
  )
  running.set(9, verify)
  await verify.logged('orders')
  expect(verify.output).toMatch(/orders.* same/)
})

test('a plaintext cluster stays in plaintext until three rolling restarts encrypt it', async () => {
  await start(2, '--tls off')
  expect((await start(3, joining(2))).output).toContain('Traffic between machines is not encrypted')
  expect(JSON.parse(read(3, 'cluster.json'))).toMatchObject({ version: 2, machine: { tls: 'off' } })
  expect(await plaintextStatus(3)).toBe(200)

  let sent = ''
  const restart = async (id: number, flags: string, env?: NodeJS.ProcessEnv): Promise<void> => {
    await start(id, flags, env)
    // With two machines, a publish needs both.
    await run(id, `produce orders ${sent.length} --key one`)
    sent += `${sent.length}\n`
  }
  await restart(2, '--tls accept')
  await expect(start(3, '--tls accept')).rejects.toThrow('copy the file ca.key')
  copyFileSync(fileOf(2, 'ca.key'), fileOf(3, 'ca.key'))
  await restart(3, '--tls accept')
  await expect(start(4, joining(2))).rejects.toThrow('Add "--tls accept"')
  for (const id of [2, 3]) await restart(id, '--tls auto', { SLUICE_TLS_OPTIONAL: 'true' })
  expect(await plaintextStatus(3)).toBe(200)
  for (const id of [2, 3]) await restart(id, '')
  expect(await plaintextStatus(3)).toBe(400)
  expect(await run(2, 'consume orders --no-follow')).toBe(sent)
})

test('after the documented replacement of the CA, the cluster keeps its data and rejects the old token', async () => {
  await start(2)
  await start(3, joining(2))
  await run(2, 'produce orders kept')
  const oldToken = path.join(directory, 'old-token')
  copyFileSync(fileOf(2, 'join-token'), oldToken)
  for (const [id, machine] of running) {
    await machine.stop()
    rmSync(fileOf(id, 'ca.key'))
  }
  const first = await start(2, '--tls auto', {}, 'existing machine')
  copyFileSync(fileOf(2, 'ca.key'), fileOf(3, 'ca.key'))
  await start(3)
  await first.logged('Sluice is ready')
  expect(await run(3, 'consume orders --no-follow')).toBe('kept\n')
  await expect(start(4, joining(2).replace(fileOf(2, 'join-token'), oldToken))).rejects.toThrow(
    "is not from this machine's CA",
  )
})
