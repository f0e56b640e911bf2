import { expect, test } from '@jest/globals'
import { hashOfKey } from '@sluice/access'
import { systemClock } from '@sluice/foundation'
import { DEFAULT_SETTINGS, MetadataState } from '@sluice/metadata'
import type { MetadataSource } from '../src/metadata/metadata-source.js'
import { MetricsReaders } from '../src/http/metrics-readers.js'

const KEY = 'a-first-key-for-operators-of-this-cluster'

function sourceOf(state: MetadataState): MetadataSource {
  return { state, refresh: () => Promise.resolve() } as unknown as MetadataSource
}

const call = (url: string, key?: string) => ({
  routeOptions: { url },
  headers: key === undefined ? {} : { authorization: `Bearer ${key}` },
})

test('a broker with a secret shows its metrics to who has a key that may view, and nothing else', async () => {
  const state = new MetadataState()
  const brokers = [{ id: 1, host: 'h', port: 7001, uuid: 'u' }]
  const bootstrap = { kind: 'bootstrap', at: 1, clusterId: 'c', brokers, settings: DEFAULT_SETTINGS } as const
  state.apply(1, bootstrap)
  const settings = { adminKeyHash: hashOfKey(KEY), tokens: undefined }
  const readers = new MetricsReaders(settings, () => sourceOf(state), systemClock)
  expect(await readers.admits(call('/metrics', KEY))).toBe(true)
  expect(await readers.admits(call('/metrics', `${KEY}x`))).toBe(false)
  expect(await readers.admits(call('/metrics'))).toBe(false)
  expect(await readers.admits(call('/status', KEY))).toBe(false)

  const none = { adminKeyHash: undefined, tokens: undefined }
  const withoutControl = new MetricsReaders(none, () => sourceOf(state), systemClock)
  expect(await withoutControl.admits(call('/metrics', KEY))).toBe(false)
  const joining = new MetricsReaders(settings, () => undefined, systemClock)
  expect(await joining.admits(call('/metrics', KEY))).toBe(false)
})
