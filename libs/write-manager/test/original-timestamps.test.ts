import { expect, test } from '@jest/globals'
import { BrokerError } from '@sluice/domain'
import { recordPublish } from './recorded-publish.js'

const MESSAGE = { message: 'a', dedup_key: 'once' }

test.each(['NO_QUORUM', 'MESSAGES_DAMAGED'] as const)(
  'a duplicate has no receipt if the lookup of its original fails with %s',
  async (code) => {
    const lines = await recordPublish(
      { bodies: [{ messages: [MESSAGE, MESSAGE] }], statusError: new BrokerError(code, 'no status') },
      12,
    )
    expect(lines.at(-1)).toBe(`=> ${code} field= outcome=unknown`)
  },
)
