import { expect, test } from '@jest/globals'
import { FEATURE_LEVELS } from '@sluice/domain'
import { DEFAULT_SETTINGS, FEATURES, MetadataState } from '@sluice/metadata'
import { confirmFeature } from '../src/index.js'

const LEVEL = FEATURE_LEVELS.jobExpiry

function stateAt(featureLevel: number): MetadataState {
  const state = new MetadataState()
  const brokers = [{ id: 1, host: '127.0.0.1', port: 1, uuid: 'u1', features: FEATURES }]
  const settings = { ...DEFAULT_SETTINGS, featureLevel }
  state.apply(1, { kind: 'bootstrap', at: 1, clusterId: 'c', brokers, settings })
  return state
}

/** A refresh replaces the state, as a snapshot does. */
function metadataAt(localLevel: number, clusterLevel: number) {
  const metadata = {
    state: stateAt(localLevel),
    refreshCount: 0,
    refresh: (): Promise<void> => {
      metadata.refreshCount++
      metadata.state = stateAt(clusterLevel)
      return Promise.resolve()
    },
  }
  return metadata
}

test.each([
  ['needs no refresh if the local copy has it', LEVEL, 0],
  ['is accepted after a refresh if the level has just been raised', LEVEL - 1, 1],
])('a feature %s', async (_title, localLevel, refreshCount) => {
  const metadata = metadataAt(localLevel, LEVEL)
  await confirmFeature(metadata, 'jobExpiry', { field: 'expires_at' })
  expect(metadata.refreshCount).toBe(refreshCount)
})

test.each([
  [{ field: 'expires_at' }, /^expires_at requires feature level/],
  [{ field: 'expires_at', subject: 'A deadline', remedy: 'omit it' }, /^A deadline requires .*: omit it$/],
])('a feature that the cluster lacks is rejected with the details %j', async (use, message) => {
  const confirmed = confirmFeature(metadataAt(LEVEL - 1, LEVEL - 1), 'jobExpiry', use)
  await expect(confirmed).rejects.toThrow(message)
  await expect(confirmed).rejects.toMatchObject({
    code: 'UNSUPPORTED_VERSION',
    field: 'expires_at',
    outcome: 'no',
  })
})
