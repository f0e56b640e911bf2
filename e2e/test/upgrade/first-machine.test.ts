import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, existsSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { afterAll, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { Api } from '../../src/harness/api.js'
import { CLI } from '../../src/harness/cli-program.js'
import { sluice } from '../../src/harness/command.js'
import { freePort } from '../../src/harness/free-port.js'
import { releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'

const POSTGRES_URL = process.env['SLUICE_TEST_POSTGRES_URL']!

const closers = new Closers()
afterAll(() => closers.closeAll(), 60_000)

/** Leaves a data directory as `sluice start --single` of 0.4.0 does, with one message. The archive has no CLI. */
async function oldDirectory(): Promise<{ readonly directory: string; readonly databasePrefix: string }> {
  const build = releasedBuild('0.4.0')
  const old = await MixedCluster.create(POSTGRES_URL, 1)
  closers.add('old cluster', () => old.destroy())
  const directory = old.dataDirectory
  const { port, env } = old.brokers[0]!.plan
  const alone = { SLUICE_BOOTSTRAP_BROKERS: `1=127.0.0.1:${port}`, SLUICE_BROKERS: `127.0.0.1:${port}` }
  await Promise.all([old.brokers[0]!, old.writeManagers[0]!].map((one) => one.start(build, alone)))
  const api = new Api(old.writeManagers[0]!.plan.port)
  const producer_id = await api.registerProducer('orders')
  await api.must('POST', '/producer/produce', { producer_id, topic: 'orders', message: 'from 0.4.0' })
  api.close()
  await old.stop()
  const processes = [{ name: 'broker-1', kind: 'broker', id: 1, pid: null, port }]
  const state = {
    version: 1,
    clusterId: env['SLUICE_CLUSTER_ID'],
    host: '127.0.0.1',
    port: 8080,
    postgresUrl: POSTGRES_URL,
    processes,
  }
  writeFileSync(path.join(directory, 'cluster.json'), JSON.stringify(state))
  return { directory, databasePrefix: new URL(old.databaseUrl(1)).pathname.slice(1, -1) }
}

test('a single broker of 0.4.0 on an external PostgreSQL becomes a machine, and only its current token joins', async () => {
  const { directory, databasePrefix } = await oldDirectory()
  const env = {
    DATABASE_URL: POSTGRES_URL,
    SLUICE_KAFKA_PORT: '',
    SLUICE_DATABASE_PREFIX: databasePrefix,
    BROKER_DATABASE_MAY_BE_OFF: 'fsync,full_page_writes',
  }
  const run = async (command: string): Promise<string> =>
    (await sluice(command.split(' '), directory, env)).output
  const start = async (command: string): Promise<void> => {
    const child = spawn(process.execPath, [CLI, ...command.split(' ')], {
      cwd: directory,
      env: { ...process.env, ...env },
    })
    const closed = once(child, 'close')
    closers.add(command, async () => {
      child.kill()
      await closed
    })
    let output = ''
    child.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()))
    await until(
      () => output.includes('Sluice is ready'),
      60_000,
      () => output,
    )
  }
  const port = await freePort(2)
  const flags = (host: string): string => `--address ${host}:${port} --port ${port + 1} --kafka-port off`
  const join = `start --data-dir second ${flags('127.0.0.3')} --join 127.0.0.2:${port} --join-token-file`

  await start(`start --data-dir . ${flags('127.0.0.2')}`)
  for (const [file, message] of [
    ['admin.key', 'The secrets in the join token differ'],
    ['cluster.secret', 'rejected the cluster secret'],
  ] as const) {
    copyFileSync(path.join(directory, 'join-token'), path.join(directory, 'old-token'))
    await run('stop --data-dir .')
    writeFileSync(path.join(directory, file), `\ufeff${file.repeat(4)}\r\n`)
    await start('start --data-dir .')
    expect(await run(`${join} old-token`)).toContain(message)
    expect(existsSync(path.join(directory, 'second'))).toBe(false)
  }
  await start(`${join} join-token`)
  expect(await run('consume orders --no-follow --data-dir second')).toContain('from 0.4.0')
}, 240_000)
