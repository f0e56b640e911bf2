import { subscribe } from 'node:diagnostics_channel'
import { createRequire, registerHooks } from 'node:module'
import { join } from 'node:path'
import type { BackendFactory } from 'bullmq'

/** The exports through which a copy of BullMQ 6 chooses its default backend. */
export interface BackendRegistry {
  readonly createRedisBackend: BackendFactory
  getDefaultBackendFactory(): BackendFactory
  setDefaultBackendFactory(factory: BackendFactory): void
}

/** One installed BullMQ. A dependency can have its own, with a separate default backend. */
export interface Copy {
  readonly folder: string
  /** Undefined in old releases, which do not export it. */
  readonly version: string | undefined
  /** Undefined before BullMQ 6, which has no backends. */
  readonly registry: BackendRegistry | undefined
  /** Whether it has opened a Redis connection from options. A client that the application passes in leaves no such trace. */
  readonly hasConnected: boolean
  /** Returns whether the object is an instance of one of this copy's classes. */
  owns(instance: object): boolean
}

/** Matches the base class's file in either build. It omits the package's name, which an alias changes. */
const BASE_CLASS_FILE = /^(.*)[\\/]dist[\\/](cjs|esm)[\\/]classes[\\/]queue-base\.js$/
const REGISTRY_URL_END = '/dist/cjs/utils/create-backend.js'
const REGISTRY_CHANNEL = 'sluice.bullmq.registry'
/** Becomes the last line of a registry's module, because Node has no hook that runs after a module's evaluation. */
const ANNOUNCEMENT = `\n;require('node:diagnostics_channel').channel('${REGISTRY_CHANNEL}').publish(module)\n`

/** Lists the copies in Node's module cache. BullMQ's entry point is CommonJS, so they include those that ES modules import. */
export function loadedCopies(): Copy[] {
  const { cache } = createRequire(process.execPath)
  return Object.keys(cache).flatMap((file) => {
    const [, folder, build] = BASE_CLASS_FILE.exec(file) ?? []
    if (folder === undefined || build === undefined) return []
    const moduleAt = (path: string): NodeJS.Module | undefined => cache[join(folder, 'dist', build, path)]
    const exportOf = (path: string, name: string): unknown =>
      Reflect.get(Object(moduleAt(path)?.exports), name)
    const classes = [
      exportOf('classes/queue-base.js', 'QueueBase'),
      exportOf('classes/flow-producer.js', 'FlowProducer'),
    ].filter((one) => typeof one === 'function')
    if (classes.length === 0) return []
    // BullMQ 6 requires ioredis only when it opens a connection.
    const required = moduleAt('classes/redis-connection.js')?.children ?? []
    return {
      folder,
      version: exportOf('version.js', 'version') as string | undefined,
      registry: registryIn(moduleAt('utils/create-backend.js')),
      hasConnected: required.some(({ id }) => /[\\/]ioredis[\\/]/.test(id)),
      owns: (instance: object) => classes.some((one) => instance instanceof one),
    }
  })
}

/** Calls the listener as soon as Node has evaluated a copy's registry, before any code can read its default. */
export function onRegistryLoaded(listener: (registry: BackendRegistry) => void): void {
  subscribe(REGISTRY_CHANNEL, (module) => {
    const registry = registryIn(module as NodeJS.Module)
    if (registry !== undefined) listener(registry)
  })
  registerHooks({
    load(url, context, nextLoad) {
      const loaded = nextLoad(url, context)
      const { source } = loaded
      if (!url.endsWith(REGISTRY_URL_END) || loaded.format === 'module' || !source) return loaded
      const text = typeof source === 'string' ? source : new TextDecoder().decode(source)
      return { ...loaded, source: text + ANNOUNCEMENT }
    },
  })
}

export function defaultsToRedis(registry: BackendRegistry | undefined): boolean {
  return registry === undefined || registry.getDefaultBackendFactory() === registry.createRedisBackend
}

function registryIn(module: NodeJS.Module | undefined): BackendRegistry | undefined {
  const exported = Object(module?.exports) as Partial<BackendRegistry>
  return exported.createRedisBackend === undefined ? undefined : (exported as BackendRegistry)
}
