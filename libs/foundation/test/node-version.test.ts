import { readFileSync } from 'node:fs'
import { expect, test } from '@jest/globals'
import { isSupportedNode } from '@sluice/foundation'

test('the versions of Node that package.json names are supported, and no others', () => {
  const manifest = readFileSync(new URL('../../../package.json', import.meta.url), 'utf8')
  expect(JSON.parse(manifest)).toMatchObject({ engines: { node: '>=26.12' } })
  const supported = ['26.12.0', '26.15.1', '27.1.0', '100.0.0']
  const others = ['8.17.0', '20.19.0', '22.2.0', '24.9.0', '25.19.0', '26.0.0', '26.2.0', '26.11.1']
  expect([...supported, ...others].filter(isSupportedNode)).toEqual(supported)
})
