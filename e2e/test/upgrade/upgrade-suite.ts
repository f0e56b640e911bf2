import path from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import * as current from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { FEATURES } from '@sluice/metadata'
import { startNtpStub } from '../../../libs/service/test/ntp-stub.js'
import { freePort } from '../../src/harness/free-port.js'
import { type Build, currentBuild, type Release, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { POSTGRES_URL } from './mixed-checks.js'

export const WAIT_MS = 60_000
export const HOUR_MS = 3_600_000

type Env = Readonly<Record<string, string>>

/** The cluster, before or after its upgrade. */
export interface Stage {
  readonly cluster: MixedCluster
  readonly url: string
  readonly sluice: current.Sluice
  readonly kafkaAddresses: readonly string[]
  /** The settings that all processes share. */
  readonly env: Env
  readonly closers: Closers
  /** Stops every process, and starts it again with the same build. */
  readonly restart: () => Promise<void>
}

/** Has the release store some state in topics of its own, and returns the test of that state after the upgrade. */
export type Scenario = (old: Stage) => Promise<(upgraded: Stage) => Promise<void>>

interface UpgradeOptions {
  /** Stops the release's processes. Default: SIGKILL. */
  readonly signal?: NodeJS.Signals
  readonly adminKey?: string
  /** Further settings of the upgraded processes. */
  readonly env?: Env
  /** How far the cluster's time advances during the upgrade. */
  readonly downtimeMs?: number
}

/** Returns the library of 0.10.0, the last that works with the clusters of all earlier releases. */
export async function libraryForOldClusters(): Promise<typeof current> {
  return (await import(
    path.join(releasedBuild('0.10.0').root, 'libs/client/dist/index.js')
  )) as typeof current
}

/**
 * Defines one test for each scenario. They share one cluster and one upgrade: the release runs each scenario, every process
 * stops, and this version starts and raises the feature level. The scenarios and their tests run in the given order.
 */
export function describeUpgrade(
  version: Release['version'],
  { signal = 'SIGKILL', adminKey, env: upgradedEnv, downtimeMs }: UpgradeOptions,
  scenarios: Readonly<Record<string, Scenario>>,
): void {
  const closers = new Closers()
  const checks = new Map<string, (upgraded: Stage) => Promise<void>>()
  let upgraded: Stage

  beforeAll(async () => {
    const cluster = await MixedCluster.create(POSTGRES_URL, 1)
    closers.add('cluster', () => cluster.destroy())
    const url = `http://127.0.0.1:${cluster.loadBalancer.plan.port}`
    const kafkaAddresses = await Promise.all(cluster.brokers.map(async () => `127.0.0.1:${await freePort()}`))
    const start = async (build: Build, { Sluice }: typeof current, more?: Env): Promise<Stage> => {
      const env = { ...(adminKey !== undefined && { SLUICE_ADMIN_KEY: adminKey }), ...more }
      const envs = kafkaAddresses.map((address) => ({
        ...env,
        BROKER_KAFKA_LISTENERS: `default://${address}`,
      }))
      const restart = async (): Promise<void> => {
        await Promise.all(cluster.processes().map((one) => one.stop(signal)))
        await Promise.all(cluster.processes().map((one, i) => one.start(build, envs[i] ?? env)))
      }
      await restart()
      const sluice = new Sluice(url, { key: adminKey, timeoutMs: WAIT_MS })
      closers.add('client', () => sluice.close())
      return { cluster, url, sluice, kafkaAddresses, env, closers, restart }
    }

    const old = await start(releasedBuild(version), await libraryForOldClusters())
    for (const [title, scenario] of Object.entries(scenarios)) checks.set(title, await scenario(old))
    upgraded = await start(currentBuild(), current, {
      BROKER_RETENTION_CHECK_MS: '100',
      BROKER_RETENTION_ACKED_MS_MIN: '0',
      ...(downtimeMs !== undefined && { SLUICE_NTP_SERVERS: await startTimeServer(downtimeMs, closers) }),
      ...upgradedEnv,
    })
  }, 300_000)

  afterAll(() => closers.closeAll())

  test(`a cluster of ${version} raises itself to the highest feature level`, async () => {
    expect(await upgraded.sluice.request('GET', '/settings')).toMatchObject({ feature_level: FEATURES.max })
  })

  test.each(Object.keys(scenarios))('%s', async (title) => {
    expect.hasAssertions()
    await checks.get(title)!(upgraded)
  })
}

async function startTimeServer(offsetMs: number, closers: Closers): Promise<string> {
  const server = await startNtpStub(() => offsetMs)
  closers.add('time server', () => server.close())
  return `${server.host}:${server.port}`
}
