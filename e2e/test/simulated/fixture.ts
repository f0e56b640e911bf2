import { afterAll, afterEach, beforeAll, beforeEach } from '@jest/globals'
import { Sluice, type SluiceOptions } from '@sluice/client'
import { SupervisedCluster, type SupervisedShape } from '../../src/simulation/supervised-cluster.js'

/* Jest loads this module once per test file, and the hooks below assign its variables. Read them in tests and hooks. */

export let cluster: SupervisedCluster
/** A client of `cluster`. It has the admin key, if the cluster has one. */
export let sluice: Sluice
/** The current test's topic, if `useCluster()` got the option `topics`. */
export let topic: string

interface ClusterOptions extends SupervisedShape {
  /** The options of `sluice`. It uses `SLUICE_ADMIN_KEY` in `env` as its access key. */
  readonly client?: SluiceOptions
  /** Keeps the built-in retries. Otherwise, new groups have five attempts without a backoff. */
  readonly hasBuiltInRetries?: boolean
}

interface SharedClusterOptions extends ClusterOptions {
  /** Gives each test a new client, so that its workers end with it. */
  readonly clientPerTest?: boolean
  /** Names each test's topic `<prefix>-<number>`. The topic is created only if `partitions` is set. */
  readonly topics?: { readonly prefix: string; readonly partitions?: number }
}

type Cleanup = () => unknown

const sharedCleanups: Cleanup[] = []
/** Undefined between tests. */
let testCleanups: Cleanup[] | undefined
let clientOptions: SluiceOptions

/** Starts one cluster for all tests of the file, or of the enclosing `describe`. Declare hooks that use it after this call. */
export function useCluster({ clientPerTest = false, topics, ...options }: SharedClusterOptions = {}): void {
  let topicCount = 0
  beforeAll(() => start(options))
  afterAll(() => cleanUp(sharedCleanups))
  cleanUpAfterEachTest()
  beforeEach(async () => {
    if (clientPerTest) sluice = connect()
    if (topics === undefined) return
    const { prefix, partitions } = topics
    topic = `${prefix}-${++topicCount}`
    if (partitions !== undefined) await sluice.createTopic(topic, { partitions })
  })
}

/** Returns a function that starts a cluster for the current test. Its options replace those in `defaults`. */
export function useClusterPerTest(
  defaults: ClusterOptions = {},
): (options?: ClusterOptions) => Promise<void> {
  cleanUpAfterEachTest()
  return (options) => start({ ...defaults, ...options })
}

/** Opens a further client, and registers its cleanup. These options replace those of `sluice`. */
export function connect(options: SluiceOptions = {}): Sluice {
  const client = new Sluice(cluster.simulated.url, { ...clientOptions, ...options })
  onCleanup(() => client.close({ timeoutMs: 0 }))
  return client
}

/**
 * Runs `cleanup` after the current test or, if called in `beforeAll`, after the last one. Cleanups run in reverse order,
 * so the cluster is destroyed last.
 */
export function onCleanup(cleanup: Cleanup): void {
  const cleanups = testCleanups ?? sharedCleanups
  cleanups.push(cleanup)
}

async function start({ client, hasBuiltInRetries = false, ...shape }: ClusterOptions): Promise<void> {
  const started = await SupervisedCluster.start(shape)
  onCleanup(() => started.destroy())
  cluster = started
  clientOptions = { key: shape.env?.['SLUICE_ADMIN_KEY'], ...client }
  sluice = connect()
  if (!hasBuiltInRetries) await started.retryImmediately(shape.env?.['SLUICE_ADMIN_KEY'])
}

function cleanUpAfterEachTest(): void {
  beforeEach(() => {
    testCleanups = []
  })
  afterEach(() => cleanUp(testCleanups ?? []).finally(() => (testCleanups = undefined)))
}

/** Runs every cleanup, and rejects with the last failure. That is the cluster's if a service has crashed. */
async function cleanUp(cleanups: Cleanup[]): Promise<void> {
  const cleanup = cleanups.pop()
  if (cleanup === undefined) return
  try {
    await cleanup()
  } finally {
    await cleanUp(cleanups)
  }
}
