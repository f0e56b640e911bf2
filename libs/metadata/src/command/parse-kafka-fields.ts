import type { KafkaAddress } from '../entities/entities.js'
import { list, positive, record, text } from './command-fields.js'

export function parseKafkaAddresses(value: unknown, field: string): readonly KafkaAddress[] {
  return list(value, field).map((item) => {
    const { name, host, port } = record(item, field)
    return { name: text(name, 'name'), host: text(host, 'host'), port: positive(port, 'port') }
  })
}

export function parseKafkaSettings(value: unknown, field: string): Readonly<Record<string, string | null>> {
  return Object.fromEntries(
    Object.entries(record(value, field)).map(([name, given]) => [
      name,
      given === null ? null : text(given, name),
    ]),
  )
}
