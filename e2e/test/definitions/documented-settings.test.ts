import { expect, test } from '@jest/globals'
import { textOf } from '../packaging/documented-code.js'
import { FOREIGN, readServiceSettings } from '../packaging/service-settings.js'

test('every documented setting of a service is found in its configuration', async () => {
  const { allSettings } = await readServiceSettings()
  const documented = textOf('.env.example')
    .split(/^# --- /m)
    .filter((section) => !/^(Local cluster and CLI|Forwarder|Docker Compose)/.test(section))
    .flatMap((section) => section.match(/(?<=^#)\w+(?==)/gm) ?? [])
  expect([...documented, ...FOREIGN]).toEqual(
    expect.arrayContaining(['BROKER_ID', 'OTEL_EXPORTER_OTLP_TIMEOUT']),
  )
  const problems = documented
    .filter((name) => !allSettings.includes(name))
    .map(
      (name) =>
        `No service reads ${name}. If it is for the CLI, move it to "Local cluster and CLI" in .env.example.`,
    )
  expect(problems).toEqual([])
})
