import { expect } from '@jest/globals'
import { describeUpgrade, type Stage } from './upgrade-suite.js'

async function isExempt({ cluster }: Stage): Promise<void> {
  const response = await fetch(`http://127.0.0.1:${cluster.writeManagers[0]!.plan.port}/access`)
  expect(await response.json()).toEqual({ openness: 'older' })
}

describeUpgrade(
  '0.2.0',
  {},
  {
    'a cluster from before access control may keep its public address': () => Promise.resolve(isExempt),
  },
)
