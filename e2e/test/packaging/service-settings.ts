import path from 'node:path'
import { pagesOf, ROOT, textOf } from './documented-code.js'

const CONFIG_READERS = {
  broker: 'readBrokerConfig',
  'write-manager': 'readWriteManagerConfig',
  'read-manager': 'readReadManagerConfig',
  'load-balancer': 'readLoadBalancerConfig',
}

/** The variables of Node and OpenTelemetry that the operating manual names. It abbreviates some as `…_TIMEOUT`. */
export const FOREIGN = pagesOf()
  .filter((page) => page.startsWith('docs/operating/'))
  .flatMap(
    (page) =>
      textOf(page).match(/\bOTEL_\w+|NODE_EXTRA_CA_CERTS|(?<=OTEL_EXPORTER_OTLP_\w+`, `)…_\w+/g) ?? [],
  )
  .map((name) => name.replace('…', 'OTEL_EXPORTER_OTLP'))

interface ServiceSettings {
  readonly settingsByProgram: ReadonlyMap<string, readonly string[]>
  readonly allSettings: readonly string[]
}

/** Returns the names of the settings that the services read. */
export async function readServiceSettings(): Promise<ServiceSettings> {
  const settingsByProgram = new Map<string, readonly string[]>()
  for (const [program, reader] of Object.entries(CONFIG_READERS)) {
    const config = (await import(path.join(ROOT, `libs/${program}/src/config.ts`))) as Record<
      string,
      (env: object) => unknown
    >
    settingsByProgram.set(program, [...new Set([...settingsReadBy(config[reader]!), ...FOREIGN])])
  }
  return { settingsByProgram, allSettings: [...new Set([...settingsByProgram.values()].flat())] }
}

/** Records what a program looks up, with nothing set and then with each setting alone, because one can enable others. */
function settingsReadBy(readConfig: (env: object) => unknown): ReadonlySet<string> {
  const names = new Set(['SLUICE_LOG_LEVEL'])
  for (const given of names) {
    const get = (_: object, name: string): string | undefined => {
      names.add(name)
      return name === given ? 'invalid' : undefined
    }
    try {
      readConfig(new Proxy({}, { get }))
    } catch {
      // A program reads all its settings before it reports the invalid ones.
    }
  }
  return names
}
