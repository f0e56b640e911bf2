import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, test } from '@jest/globals'
import { parse } from 'yaml'
import { allocatorSettings } from '../src/supervisor/process-settings.js'

const COMPOSE = fileURLToPath(new URL('../../../docker-compose.yml', import.meta.url))

test('PostgreSQL containers get more than 90 s to stop, as their image advises', () => {
  const text = readFileSync(COMPOSE, 'utf8')
  const postgres = text.slice(text.indexOf('x-postgres:'), text.indexOf('x-health:'))
  const [, count, unit] = /^ {2}stop_grace_period: (\d+)(s|m)$/m.exec(postgres) ?? []
  expect(Number(count) * (unit === 'm' ? 60 : 1)).toBeGreaterThan(90)
})

interface Service {
  readonly environment: Readonly<Record<string, string>>
  readonly ports: readonly unknown[]
}

/** Returns the services with each `${NAME:-default}` resolved, innermost first. */
function servicesWith(env: Readonly<Record<string, string>>): Readonly<Record<string, Service>> {
  const variable = /\$\{(\w+):-([^${}]*)\}/g
  let text = JSON.stringify(parse(readFileSync(COMPOSE, 'utf8'), { merge: true }))
  while (text.search(variable) !== -1)
    text = text.replaceAll(variable, (_all, name: string, fallback: string) => env[name] ?? fallback)
  return (JSON.parse(text) as { readonly services: Record<string, Service> }).services
}

test.each([1, 2, 3])(
  'the Kafka listeners of broker %i fail closed, with the access settings of the managers',
  (id) => {
    expect(servicesWith({ SLUICE_ACCESS: 'open' })[`broker-${id}`]!.environment).toMatchObject({
      BROKER_KAFKA_LISTENERS: 'inside://0.0.0.0:9092,outside://0.0.0.0:19092',
      SLUICE_KAFKA_ACCESS: '',
    })
    const access = {
      SLUICE_ADMIN_KEY: 'key',
      SLUICE_ADMIN_KEY_FILE: 'admin.key',
      SLUICE_JWT_KEY_FILE: 'jwks.json',
      SLUICE_JWT_SECRET_FILE: 'jwt.secret',
      SLUICE_JWT_AUDIENCE: 'sluice',
      SLUICE_JWT_JWKS_URL: 'https://idp.test/keys',
      SLUICE_JWT_ISSUER: 'https://idp.test/',
      SLUICE_JWT_AUDIENCE_CLAIM: 'client_id',
      SLUICE_JWT_SCOPE_CLAIM: 'roles',
      SLUICE_JWT_SCOPE_PREFIX: 'sluice/',
      SLUICE_JWT_SUBJECT_SCOPES: 'web=view',
      SLUICE_JWT_CLOCK_TOLERANCE_MS: '0',
    }
    for (const name of [`broker-${id}`, 'write-manager', 'read-manager-1'])
      expect(servicesWith(access)[name]!.environment).toMatchObject(access)
  },
)

test.each([
  [{}, '127.0.0.1', '127.0.0.1', '19093'],
  [{ SLUICE_HOST: '127.0.0.2', SLUICE_KAFKA_PORT_2: '9093' }, '127.0.0.2', '127.0.0.2', '9093'],
  [{ SLUICE_KAFKA_ADVERTISED_HOST: 'localhost' }, '127.0.0.1', 'localhost', '19093'],
])('with %j, a broker advertises the Kafka port that it publishes', (env, host_ip, advertised, published) => {
  expect(servicesWith(env)['broker-2']).toMatchObject({
    environment: {
      BROKER_KAFKA_ADVERTISED_LISTENERS: `inside://broker-2:9092,outside://${advertised}:${published}`,
    },
    ports: [{ host_ip, published, target: 19_092 }],
  })
})

test.each(['broker-1', 'write-manager', 'read-manager-1', 'load-balancer'])(
  '%s has the allocator settings of a supervised process',
  (name) => {
    const dockerfile = readFileSync(new URL('../../../Dockerfile', import.meta.url), 'utf8')
    const image = Object.fromEntries(
      Array.from(dockerfile.matchAll(/(MALLOC_\w+)=(\d+)/g), ([, setting, value]) => [setting!, value]),
    )
    expect({ ...image, ...servicesWith({})[name]!.environment }).toMatchObject(
      allocatorSettings(name.replace('-1', '')),
    )
  },
)
