import { execFileSync } from 'node:child_process'
import { realpathSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { describe, expect, test } from '@jest/globals'
import { resolveProject } from './containers/compose-project.js'
import { type ContainerSpec, type Manifest, renderChart } from './containers/helm-chart.js'
import { ROOT } from './documented-code.js'
import { emptyFolder } from './packed-package.js'
import { readServiceSettings } from './service-settings.js'

const PORTS = /^(BROKER|\w+_MANAGER|LOAD_BALANCER)_PORT$/
/** The settings that describe the layout of the containers, which docker-compose.yml decides. */
const COMPOSE_LAYOUT = [
  PORTS,
  /^(BROKER|\w+_MANAGER|LOAD_BALANCER)_(ID|(ADVERTISED_|PUBLISHED_)?HOST)$/,
  /^SLUICE_(BOOTSTRAP_)?BROKERS$/,
  /^BROKER_(PEERS|RACK|DATA_DIR|DATABASE_(URL|DIR)|KAFKA_(ADVERTISED_)?LISTENERS)$/,
  /^LOAD_BALANCER_((WRITE|READ)_MANAGERS|DISCOVERY_PORT_OFFSETS)$/,
]

const { settingsByProgram, allSettings } = await readServiceSettings()

const valueOf = (name: string): string => `value-of-${name}.`

test('Docker Compose passes every setting to the services that read it', async () => {
  const folder = realpathSync(emptyFolder())
  writeFileSync(path.join(folder, '.env'), allSettings.map((name) => `${name}=${valueOf(name)}\n`).join(''))
  const services = Object.entries((await resolveProject(folder)).services).filter(
    ([, { image }]) => image === undefined,
  )
  expect(services).toHaveLength(8)
  const problems = services.flatMap(([service, { environment }]) =>
    settingsByProgram
      .get(service.replace(/-\d$/, ''))!
      .filter((name) => !COMPOSE_LAYOUT.some((pattern) => pattern.test(name)))
      // Only the load balancer publishes a port to which SLUICE_ACCESS applies.
      .filter((name) => name !== 'SLUICE_ACCESS' || service === 'load-balancer')
      .filter((name) => environment[name]?.endsWith(valueOf(name)) !== true)
      .map(
        (name) =>
          `Add "${name}: \${${name}:-}" for ${service} to docker-compose.yml, or list it in COMPOSE_LAYOUT.`,
      ),
  )
  expect(problems).toEqual([])
})

test.each([
  ['', true],
  ['true', true],
  ['false', false],
])('with SLUICE_TUNE_V8=%s, Docker Compose passes V8 flags: %j', async (value, hasFlags) => {
  const folder = realpathSync(emptyFolder())
  writeFileSync(path.join(folder, '.env'), `SLUICE_TUNE_V8=${value}\n`)
  writeFileSync(path.join(folder, 'node'), '#!/bin/sh\necho "$@"\n', { mode: 0o755 })
  for (const [name, service] of Object.entries((await resolveProject(folder)).services)) {
    if (service.image !== undefined) continue
    const [program, ...args] = service.command!
    const { SLUICE_TUNE_V8 } = service.environment
    const env = { PATH: `${folder}:${process.env['PATH']}`, SLUICE_TUNE_V8: SLUICE_TUNE_V8! }
    const words = execFileSync(program!, args, { env, encoding: 'utf8' }).trim().split(' ')
    expect(words.pop()).toBe(`apps/${name.replace(/-\d$/, '')}/dist/main.js`)
    expect(words.length > 0).toBe(hasFlags)
  }
})

describe('the Helm chart', () => {
  const render = (...values: readonly string[]): Promise<readonly Manifest[]> =>
    renderChart(
      ROOT,
      [`clusterId=${'ab'.repeat(16)}`, ...values].map((value) => `--set=${value}`),
    )
  /** The load balancer, the write manager, the read manager and the broker. */
  const containersOf = (manifests: readonly Manifest[]): readonly ContainerSpec[] =>
    manifests.flatMap(({ spec }) => spec?.template?.spec.containers ?? [])
  const valuesIn = ({ env }: ContainerSpec, setting: string): readonly (string | undefined)[] =>
    env.filter(({ name }) => name === setting).map(({ value }) => value)

  test.each([[['settings']], [['front.settings', 'brokers.settings']]])(
    'passes every setting in %j exactly once to each container',
    async (places) => {
      const names = allSettings.filter((name) => !PORTS.test(name))
      const values = places.flatMap((place) => names.map((name) => `${place}.${name}=${valueOf(name)}`))
      const containers = containersOf(await render(...values))
      expect(containers).toHaveLength(4)
      for (const container of containers)
        expect(names.flatMap((name) => valuesIn(container, name))).toEqual(names.map(valueOf))
    },
  )

  test('lets the settings of a pod override the shared ones, also with 0 and false', async () => {
    const containers = containersOf(
      await render('settings.A=1', 'front.settings.A=false', 'brokers.settings.A=0'),
    )
    expect(containers.flatMap((container) => valuesIn(container, 'A'))).toEqual([
      'false',
      'false',
      'false',
      '0',
    ])
  })

  test.each([
    ['settings.A=1', [3, 3, 3, 4]],
    ['settings.SLUICE_TUNE_V8=false', [2, 2, 2, 2]],
    ['settings.SLUICE_TUNE_V8=false,brokers.settings.SLUICE_TUNE_V8=true', [2, 2, 2, 4]],
    ['front.settings.SLUICE_TUNE_V8=false', [2, 2, 2, 4]],
  ])('with %s, passes V8 flags only to the programs that tune it', async (value, wordCounts) => {
    expect(containersOf(await render(value)).map(({ command }) => command!.length)).toEqual(wordCounts)
  })

  test.each(['SLUICE_CLUSTER_SECRET', 'SLUICE_ADMIN_KEY'])(
    'omits %s only if a file replaces it',
    async (name) => {
      const withFile = containersOf(await render(`front.settings.${name}_FILE=/secret`))
      expect(withFile.flatMap((container) => valuesIn(container, name))).toEqual([])
      expect(withFile.flatMap((container) => valuesIn(container, `${name}_FILE`))).toHaveLength(4)
      const broker = containersOf(await render(`settings.${name}_FILE=`, `settings.${name}=`)).at(-1)!
      expect(broker.env.find((variable) => variable.name === name)).toHaveProperty('valueFrom.secretKeyRef')
    },
  )

  test.each([
    ['settings.BROKER_PORT=7002', 'BROKER_PORT cannot be set'],
    ['restore.claimName=backups,brokers.replaced={2}', 'are both set'],
    ['restore.claim=backups', 'not allowed'],
  ])('rejects %s', async (value, message) => {
    await expect(render(value)).rejects.toThrow(message)
  })

  test.each([
    ['tls.secretName=', 'http http http http'],
    ['tls.secretName=tls', 'https https https https'],
    ['settings.SLUICE_TLS_CERT_FILE=tls.crt', 'https https https https'],
    ['brokers.settings.SLUICE_TLS_CERT_FILE=tls.crt', 'http http http https'],
    ['front.settings.LOAD_BALANCER_TLS_CERT_FILE=tls.crt', 'https http http http'],
  ])('with %s, probes and scrapes with %s', async (value, schemes) => {
    const manifests = await render(value, 'serviceMonitor.enabled=true')
    for (const probe of ['startupProbe', 'readinessProbe', 'livenessProbe'] as const) {
      const probed = containersOf(manifests).map((container) => container[probe]?.httpGet?.scheme)
      expect(probed.join(' ')).toBe(schemes.toUpperCase())
    }
    const endpoints = manifests.flatMap(({ spec }) => spec?.endpoints ?? [])
    expect(endpoints.map(({ scheme }) => scheme).join(' ')).toBe(schemes)
  })
})
