import { expect, test } from '@jest/globals'
import type { RecoveryView } from '@sluice/contracts'
import { viewsOf } from '../src/backup/cluster-restore.js'
import { restartCommand } from '../src/installation.js'

test("a restore does not take another cluster's broker on its port for its own", async () => {
  const clusters: Record<string, string> = { '127.0.0.1:7001': 'restored', '127.0.0.1:7002': 'other' }
  const client = {
    view: (address: string) => Promise.resolve({ cluster_id: clusters[address] } as RecoveryView),
  }
  expect(await viewsOf(client, ['127.0.0.1:7001'], 'restored')).toHaveLength(1)
  await expect(viewsOf(client, Object.keys(clusters), 'restored')).rejects.toThrow(
    'another cluster listens on 127.0.0.1:7002',
  )
})

test('the advised restart command names any data directory but the default one', () => {
  expect(restartCommand('.sluice', false)).toBe('npm start')
  expect(restartCommand('.sluice', true)).toBe('npm start -- --single')
  expect(restartCommand("/srv/today's copy", false)).toBe(
    String.raw`npm start -- --data-dir '/srv/today'\''s copy'`,
  )
})
