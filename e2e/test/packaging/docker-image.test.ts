import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals'
import { BUILD_VERSION } from '@sluice/foundation'
import { freePort, makeCertificate, until } from '../../src/index.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import type { Host } from '../../src/harness/network/host.js'
import { Network } from '../../src/harness/network/network.js'
import { useCodeCache } from './code-cache.js'
import { ComposeRunner } from './containers/compose-runner.js'
import { HelmRunner } from './containers/helm-runner.js'
import { type Image, runOptionsOf, sluiceImage } from './containers/image.js'
import { follow } from './containers/procedure.js'
import { buildImage, environmentOf, type Stage } from './docker-recipe.js'
import { ROOT } from './documented-code.js'
import { emptyFolder, run } from './packed-package.js'

let folder: string
let image: Stage
let cluster: MixedCluster | undefined
let url: string

beforeAll(async () => {
  folder = realpathSync(emptyFolder())
  image = await buildImage(ROOT, folder)
}, 600_000)

afterAll(() => {
  rmSync(folder, { recursive: true, force: true })
})

async function sluice(...args: readonly string[]): Promise<string> {
  const env = { ...environmentOf(image), SLUICE_URL: url, XDG_STATE_HOME: folder }
  const { stdout } = await promisify(execFile)('sluice', args, { cwd: image.workdir, env })
  return stdout
}

describe('the image that the Dockerfile builds', () => {
  beforeAll(async () => {
    // Each process runs `apps/<name>/dist/main.js` of the working directory, as compose files and Helm releases do.
    const build = { version: BUILD_VERSION, root: image.workdir }
    cluster = await MixedCluster.start(build, process.env['SLUICE_TEST_POSTGRES_URL'] ?? '')
    url = `http://127.0.0.1:${cluster.loadBalancer.plan.port}`
  })
  afterAll(() => cluster?.destroy())

  test('has the `sluice` command, which publishes to and consumes from a cluster of its processes', async () => {
    expect(await sluice('--version')).toBe(`${BUILD_VERSION}\n`)
    await sluice('produce', 'orders', 'first order')
    expect(await sluice('consume', 'orders', '--no-follow')).toBe('first order\n')
  })

  test.each([
    'console/index.html',
    'console/console.js',
    'console/console.css',
    'docs/index.html',
    'docs/docs.js',
    'docs/swagger-ui-bundle.js',
    'docs/swagger-ui.css',
  ])('serves %s', async (file) => {
    const response = await fetch(`${url}/${file.replace('index.html', '')}`)
    const body = await response.text()
    expect(response.status).toBe(200)
    expect(body).toBe(readFileSync(path.join(image.workdir, 'apps/console/dist', file), 'utf8'))
  })

  test('runs a load balancer by default, which exits with 0 on SIGTERM', async () => {
    const port = await freePort()
    const [program, ...args] = image.command
    const child = spawn(program!, args, {
      cwd: image.workdir,
      env: { ...environmentOf(image), ...cluster!.loadBalancer.plan.env, LOAD_BALANCER_PORT: String(port) },
      stdio: ['ignore', 'ignore', 'inherit'],
    })
    const exited = once(child, 'exit')
    try {
      const isReady = async (): Promise<boolean> => (await fetch(`http://127.0.0.1:${port}/health/ready`)).ok
      await until(isReady, 60_000, () => 'the default command did not become ready')
    } finally {
      child.kill('SIGTERM')
    }
    expect(await exited).toEqual([0, null])
  })
})

// Each test continues with the messages of the previous one, and the Helm release restores the backup of the Compose cluster.
describe('in network namespaces', () => {
  const ADMIN_KEY = 'the-admin-key-of-the-container-tests'
  const CA_FILE = '/certificates/public-ca.pem'
  const acknowledged: string[] = []
  let network: Network
  /** The machine on which ports are published, and from which clients and probes connect. */
  let machine: Host
  let built: Image
  let client: (command: string) => Promise<string>

  beforeAll(async () => {
    const certificates = path.join(folder, 'certificates')
    for (const name of ['certificates', 'backups/monday'])
      mkdirSync(path.join(folder, name), { recursive: true })
    await makeCertificate(certificates, 'public')
    writeFileSync(path.join(certificates, 'admin-key'), ADMIN_KEY, { mode: 0o600 })
    writeFileSync(path.join(certificates, 'cluster-secret'), 'the-secret-of-the-container-tests', {
      mode: 0o600,
    })
    await run(folder, 'chown', '-R', '1000', 'certificates', 'backups')
    useCodeCache(path.join(image.workdir, 'node_modules/sluice/dist'))
    built = sluiceImage(image)
    network = await Network.create()
    machine = await network.addHost({
      name: 'machine',
      users: built.users,
      mounts: [
        built.files,
        { source: certificates, target: '/certificates' },
        { source: path.join(folder, 'backups'), target: '/backups', isWritable: true },
      ],
    })
  })
  afterAll(() => network.close())

  async function publish(): Promise<void> {
    const messages = Array.from({ length: 20 }, (_, index) => `order-${acknowledged.length + index}`)
    await client(`sluice produce orders --key customer ${messages.join(' ')}`)
    acknowledged.push(...messages)
  }

  async function consume(command = 'sluice consume orders --no-follow'): Promise<readonly string[]> {
    return (await client(command)).trimEnd().split('\n')
  }

  describe('docker-compose.yml', () => {
    let compose: ComposeRunner
    const docker = (command: string): Promise<string> => compose.run(['docker', ...command.split(' ')])
    const followSection = (heading: string): Promise<void> =>
      follow({ page: 'docs/operating/docker-compose.md', heading, folder }, compose)

    beforeAll(() => {
      compose = new ComposeRunner({ network, machine, image: built, folder })
      client = (command) => machine.run(command, runOptionsOf(built))
    })
    afterAll(() => docker('compose down'))

    test('starts with only a secret, and keeps every message when a broker is killed', async () => {
      writeFileSync(path.join(folder, '.env'), 'SLUICE_CLUSTER_SECRET=the-first-secret-of-the-containers\n')
      await docker('compose up --build --wait')
      expect(await docker('compose exec broker-1 id -un')).toBe('node\n')
      await publish()
      await docker('compose kill broker-1')
      await publish()
      expect(await consume()).toEqual(acknowledged)
    })

    test('starts with secrets from files, although a broker has lost its volume', async () => {
      await docker('compose down')
      await docker('volume rm sluice_broker-2')
      writeFileSync(path.join(folder, '.env'), '')
      await followSection('Settings and files')
      await docker('compose up --detach')
      await expect(compose.untilHealthy('broker-2')).rejects.toThrow('is empty, but the database')
      await compose.untilHealthy('load-balancer')
      const env = { SLUICE_URL: 'https://127.0.0.1:8080', SLUICE_KEY: ADMIN_KEY, SLUICE_TLS_CA_FILE: CA_FILE }
      client = (command) => machine.run(command, runOptionsOf(built, env))
      expect(await consume()).toEqual(acknowledged)
      expect(await client('curl -s http://broker-1:7001/status')).toContain('CLUSTER_SECRET_REQUIRED')
      await expect(client('SLUICE_KEY= sluice topic list')).rejects.toThrow('access key')
    })

    test('replaces that broker as documented, and then tolerates the loss of another', async () => {
      await expect(docker('compose exec load-balancer sluice broker remove 2')).rejects.toThrow(
        'only 2 brokers',
      )
      await followSection('Replacing a broker that lost its volume')
      await docker('compose kill broker-3')
      await publish()
      expect(await consume()).toEqual(acknowledged)
    })

    test('restores a backup as documented', async () => {
      await client(
        'sluice backup --url $SLUICE_URL /backups/monday && sluice produce orders after-the-backup',
      )
      await run(folder, 'cp', '-a', 'backups/monday', 'backup')
      await followSection('Restoring a backup')
      expect(await consume()).toEqual(acknowledged)
    })

    test.each(['127.0.0.1:19092', 'broker-1:9092'])('serves Kafka clients at %s', async (server) => {
      const properties = [
        'security.protocol=SASL_SSL',
        'sasl.mechanism=PLAIN',
        'sasl.username=admin',
        `sasl.password=${ADMIN_KEY}`,
        `ssl.ca.location=${CA_FILE}`,
        // The certificate does not name the brokers.
        'ssl.endpoint.identification.algorithm=none',
      ]
      expect(await consume(`kcat -C -e -t orders -b ${server} -X ${properties.join(' -X ')}`)).toEqual(
        acknowledged,
      )
    })

    test('is not run with a key that the runner would ignore', async () => {
      const override = path.join(folder, 'docker-compose.override.yml')
      writeFileSync(override, 'services: { broker-1: { read_only: true } }')
      await expect(docker('compose up --wait')).rejects.toThrow('read_only is not supported')
      rmSync(override)
    })
  })

  describe('the Helm chart', () => {
    let helm: HelmRunner
    const kubectl = (command: string): Promise<string> => helm.run(['kubectl', ...command.split(' ')])
    const page = 'docs/operating/kubernetes.md'

    beforeAll(() => {
      const values = {
        front: { replicas: 1 },
        extraVolumes: [{ name: 'files', secret: { secretName: 'certificates' } }],
        extraVolumeMounts: [{ name: 'files', mountPath: '/files', readOnly: true }],
        settings: {
          SLUICE_CLUSTER_SECRET_FILE: '/files/cluster-secret',
          SLUICE_ADMIN_KEY_FILE: '/files/admin-key',
          LOAD_BALANCER_TLS_CERT_FILE: '/files/public-cert.pem',
          LOAD_BALANCER_TLS_KEY_FILE: '/files/public-key.pem',
        },
      }
      writeFileSync(path.join(folder, 'values.yaml'), JSON.stringify(values))
      helm = new HelmRunner({ network, machine, image: built, folder })
      client = (command) => kubectl(`exec deployment/sluice-front --container write-manager -- ${command}`)
    })

    test('restores a backup as documented, also if a pod restarts while the backup is attached', async () => {
      const runWithRestart = async (words: readonly string[]): Promise<void> => {
        await helm.run(words)
        if (words[1] !== 'install') return
        await publish()
        await kubectl('delete pod sluice-broker-3')
      }
      await follow({ page, heading: 'Restoring a backup', folder }, { run: runWithRestart })
      expect(await consume()).toEqual(acknowledged)
    })

    test('replaces a broker that lost its volume as documented', async () => {
      await kubectl('delete pvc log-sluice-broker-2 --wait=false')
      await kubectl('delete pod sluice-broker-2')
      await expect(helm.untilReady()).rejects.toThrow('is empty, but the database')
      await follow({ page, heading: 'Replacing a broker that lost its volume', folder }, helm)
      await publish()
      expect(await consume()).toEqual(acknowledged)
    })

    test('restarts the new broker, and repairs a broker that lost only its database', async () => {
      await kubectl('delete pod sluice-broker-2')
      await helm.untilReady()
      await kubectl('delete pvc postgres-sluice-broker-1 --wait=false')
      await kubectl('delete pod sluice-broker-1')
      await helm.untilReady()
      await client('sluice health --fault-tolerant --wait 2m')
      expect(await consume()).toEqual(acknowledged)
    })
  })
})
