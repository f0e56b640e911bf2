import { expect, test } from '@jest/globals'
import { AccessControl, readAccessSettings } from '@sluice/access'
import { systemClock } from '@sluice/foundation'
import { EnvReader } from '@sluice/service'

const NEW = 'n'.repeat(32)
const OLD = 'o'.repeat(32)
const WITH_COMMA = `${OLD},x`
const KEYS = [NEW, OLD, WITH_COMMA, `${NEW},${OLD}`, 'x']

async function acceptedBy(setting: string): Promise<readonly string[]> {
  const reader = new EnvReader({ SLUICE_ADMIN_KEY: setting })
  const settings = readAccessSettings(reader)
  reader.finish()
  const state = { accessKey: () => undefined, clusterId: 'c', hasAccessKeys: false }
  const metadata = { state, refresh: () => Promise.resolve() }
  const access = new AccessControl({ settings, metadata, clock: systemClock })
  const results = await Promise.allSettled(KEYS.map(async (key) => access.identify(`Bearer ${key}`)))
  return KEYS.filter((_, i) => results[i]!.status === 'fulfilled')
}

test.each([',', ', ', ' ', '\r\n'])(
  'both admin keys are accepted if %j separates them',
  async (separator) => {
    expect(await acceptedBy(NEW + separator + OLD)).toEqual([NEW, OLD, `${NEW},${OLD}`])
  },
)

test('a key with a comma stays one key, and can be rotated', async () => {
  expect(await acceptedBy(WITH_COMMA)).toEqual([WITH_COMMA])
  expect(await acceptedBy(`${NEW} ${WITH_COMMA}`)).toEqual([NEW, WITH_COMMA])
})

test('a list with a short key, or with too many, is rejected', async () => {
  await expect(acceptedBy(`x ${OLD}`)).rejects.toThrow('at least 32')
  await expect(acceptedBy([OLD, OLD, OLD, OLD, NEW].join())).rejects.toThrow('at most 4 keys')
})
