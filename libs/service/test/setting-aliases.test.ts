import { expect, test } from '@jest/globals'
import { EnvReader } from '@sluice/service'

function read(env: NodeJS.ProcessEnv): { readonly timeoutMs: number; readonly tlsOptional: string } {
  const reader = new EnvReader(env)
  const settings = {
    timeoutMs: reader.integer('SLUICE_PARTITION_TIMEOUT_MS', { min: 10, max: 60_000, fallback: 1000 }),
    tlsOptional: reader.choice('SLUICE_TLS_OPTIONAL', ['false', 'true'], 'false'),
  }
  reader.finish()
  return settings
}

test.each([
  [{}, 1000, 'false'],
  [{ SLUICE_PARTITION_TIMEOUT_MS: '50', SLUICE_TLS_OPTIONAL: 'true' }, 50, 'true'],
  [{ SLUICE_PARTITION_PATIENCE_MS: '50', SLUICE_TLS_PLAIN: 'Taken' }, 50, 'true'],
  [{ SLUICE_TLS_PLAIN: 'refused' }, 1000, 'false'],
  [{ SLUICE_TLS_OPTIONAL: 'TRUE', SLUICE_TLS_PLAIN: 'taken' }, 1000, 'true'],
  // Docker Compose passes an unset variable as an empty one.
  [{ SLUICE_PARTITION_TIMEOUT_MS: '', SLUICE_PARTITION_PATIENCE_MS: '50' }, 50, 'false'],
  [{ SLUICE_TLS_OPTIONAL: 'true', SLUICE_TLS_PLAIN: '' }, 1000, 'true'],
])('a setting is read by its standard name or its alias: %j', (env, timeoutMs, tlsOptional) => {
  expect(read(env)).toEqual({ timeoutMs, tlsOptional })
})

test.each([
  [
    { SLUICE_TLS_OPTIONAL: 'false', SLUICE_TLS_PLAIN: 'taken' },
    'SLUICE_TLS_OPTIONAL=false conflicts with its alias SLUICE_TLS_PLAIN=taken',
  ],
  [
    { SLUICE_PARTITION_TIMEOUT_MS: '50', SLUICE_PARTITION_PATIENCE_MS: '60' },
    'SLUICE_PARTITION_TIMEOUT_MS=50 conflicts with its alias SLUICE_PARTITION_PATIENCE_MS=60',
  ],
  [{ SLUICE_TLS_PLAIN: 'true' }, /SLUICE_TLS_PLAIN must be one of .*"true"/],
  [{ SLUICE_PARTITION_PATIENCE_MS: '5' }, /SLUICE_PARTITION_TIMEOUT_MS must be an integer .*"5"/],
])('a conflicting or invalid alias is rejected: %j', (env, message) => {
  expect(() => read(env)).toThrow(message)
})
