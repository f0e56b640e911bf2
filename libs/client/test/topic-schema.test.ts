import { expect, test } from '@jest/globals'
import { Sluice, type StandardSchema } from '../src/index.js'

test('a typed topic rejects a schema without the standard interface, such as one of zod 3.22', async () => {
  const sluice = new Sluice('http://127.0.0.1:1')
  const old = { parse: String } as unknown as StandardSchema
  expect(() => sluice.topic('orders', old)).toThrow('The schema of topic orders must be a Standard Schema')
  await sluice.close()
})
