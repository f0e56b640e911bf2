import { describe, expect, test } from '@jest/globals'
import { API } from '@sluice/contracts'
import { bodyParser } from './parse.js'

const parseAlterGroup = bodyParser(API.alterGroup, { group: 'g' })
const parseAlterTopic = bodyParser(API.alterTopic, { topic: 'a' })
const parseCreateTopic = bodyParser(API.createTopic)
const parseRegisterConsumer = bodyParser(API.registerConsumer)

const rejected = (field: string): unknown => expect.objectContaining({ code: 'INVALID_REQUEST', field })

describe.each([
  ['registering', (fields: object) => parseRegisterConsumer({ topic: 'a', ack: 'each', ...fields })],
  ['changing a group', (fields: object) => parseAlterGroup(fields)],
])('max_deliveries when %s', (_name, parse) => {
  test.each([
    { max_deliveries: 7 },
    { deliveries_max: 7 },
    { max_deliveries: 7, deliveries_max: '7' },
    { max_deliveries: 7, deliveries_max: null },
    { max_deliveries: null, deliveries_max: 7 },
  ])('%j allows 7 deliveries', (fields) => {
    expect(parse(fields).settings.deliveriesMax).toBe(7)
  })

  test.each([
    [{ max_deliveries: 7, deliveries_max: 8 }, 'max_deliveries'],
    [{ max_deliveries: 0 }, 'max_deliveries'],
    [{ deliveries_max: 0 }, 'deliveries_max'],
    [{ max_deliveries: 7, deliveries_max: 'many' }, 'deliveries_max'],
  ])('%j is rejected naming %s', (fields, field) => {
    expect(() => parse(fields)).toThrow(rejected(field))
  })
})

describe.each([
  ['creating a topic', (fields: object) => parseCreateTopic({ topic: 'a', ...fields })],
  ['changing a topic', (fields: object) => parseAlterTopic(fields)],
])('compacted when %s', (_name, parse) => {
  test.each([
    [{ compacted: true }, true],
    [{ retention_by_key: true }, true],
    [{ compacted: 'true', retention_by_key: true }, true],
    [{ compacted: true, retention_by_key: null }, true],
    [{ compacted: null, retention_by_key: true }, true],
    [{ compacted: false }, null],
    [{ compacted: null }, null],
    [{ retention_by_key: null }, null],
  ])('%j sets compaction to %j', (fields, retentionByKey) => {
    expect(parse(fields).change.settings).toEqual({ retentionByKey })
  })

  test.each([
    [{ compacted: false, retention_by_key: true }, 'compacted'],
    [{ compacted: true, retention_by_key: false }, 'compacted'],
    [{ compacted: 'yes' }, 'compacted'],
    [{ retention_by_key: 'yes' }, 'retention_by_key'],
  ])('%j is rejected naming %s', (fields, field) => {
    expect(() => parse(fields)).toThrow(rejected(field))
  })
})
