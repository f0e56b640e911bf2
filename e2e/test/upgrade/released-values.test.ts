/** Tests the comparison of defaults and ranges, which released-descriptions.test.ts applies to the current checkout. */
import { expect, test } from '@jest/globals'
import { releasedContract } from '../../src/checks/surface/contract.js'
import { documentedValuesOf } from '../../src/checks/surface/documented-values.js'
import { collectValues, valueBreaks, type Values } from '../../src/checks/surface/values.js'
import { inCheckout } from './scratch-checkout.js'

function documented(files: Readonly<Record<string, string>>): Values {
  const pages = ['cli', 'client', 'python', 'settings'].map(
    (page) => [`docs/reference/${page}.md`, ''] as const,
  )
  const all = { 'docs/openapi.json': '{}', ...Object.fromEntries(pages), ...files }
  return collectValues(inCheckout(all, documentedValuesOf))
}

/** Returns the properties that break between two forms of a name. */
function breaksOf<Form>(
  filesOf: (form: Form) => Record<string, string>,
  before: Form,
  after: Form,
): string[] {
  return valueBreaks(documented(filesOf(before)), documented(filesOf(after))).map(
    ({ name }) => /\(([^()]+)\)$/.exec(name)![1]!,
  )
}

const operationOf = (post: object) => ({ 'docs/openapi.json': JSON.stringify({ paths: { '/a': { post } } }) })
const parameter = (schema: object) => operationOf({ parameters: [{ in: 'query', name: 'limit', schema }] })
const field = (limit: object) => operationOf({ requestBody: { schema: { properties: { limit } } } })

test.each<[object, object, string[]]>([
  [{ default: 100, maximum: 1000 }, { default: 50, maximum: 500 }, ['default', 'maximum']],
  [{ default: 100 }, { default: 200 }, ['default']],
  [{ default: false }, {}, ['default']],
  [{}, { default: 100 }, ['default']],
  [{ minimum: 0 }, { minimum: 1 }, ['minimum']],
  [{}, { maxLength: 10 }, ['maxLength']],
  [{ items: { maximum: 9 } }, { items: { maximum: 8 } }, ['maximum']],
  [{ enum: ['a', 'b'] }, { const: 'a' }, ['choices']],
  [{}, { enum: ['a'] }, ['choices']],
  [{ anyOf: [{ maximum: 9 }, { maximum: 9 }] }, { anyOf: [{ maximum: 9 }, { maximum: 5 }] }, ['maximum']],
  [{ anyOf: [{ maximum: 9 }, { maximum: 5 }] }, { maximum: 5 }, ['maximum']],
  [{ anyOf: [{ maximum: 9 }, { maximum: 5 }] }, { maximum: 9 }, []],
  [{ minimum: 1, maximum: 9 }, { minimum: 0, maximum: 10 }, []],
  [{ maxItems: 9, enum: ['a'] }, {}, []],
  [{ enum: ['a'] }, { enum: ['a', 'b'] }, []],
])('from %j to %j, a parameter or field breaks in %j', (before, after, expected) => {
  expect(breaksOf(parameter, before, after).sort()).toEqual(expected)
  expect(breaksOf(field, before, after).sort()).toEqual(expected)
})

const option = (text: string) => ({ 'docs/reference/client.md': `## Options\n\n| \`limit?\` | ${text} |` })

test.each<[string, string, string[]]>([
  ['Default 5.', 'Default 3.', ['documented default']],
  ['Default `false`.', 'Default `true`.', ['documented default']],
  ['Default: one hour.', 'Default: one minute.', ['documented default']],
  ['Default: no limit.', 'Default 1000.', ['documented default']],
  ['By default, it waits forever.', 'By default, it waits 5 seconds.', ['documented default']],
  ['`any` (default) or `key`.', '`any` or `key` (default).', ['documented default']],
  ['Rows (default: 20).', 'Rows.', ['documented default']],
  ['Start (`PORT`; default: earliest).', 'Start (`PORT`; default: latest).', ['documented default']],
  ['1 to 10,000.', '2 to 1000.', ['documented minimum', 'documented maximum']],
  ['1 second to 24 hours.', '1 second to 60 minutes.', ['documented maximum']],
  ['JSON of up to 1 MiB.', 'JSON of at most 64 KiB.', ['documented maximum']],
  ['1 to 100. Default: one minute.', '0 to 1000. The default is 60,000.', []],
  ['Default: no limit.', 'By default, it is unlimited.', []],
  ['A name.', 'A name of up to 64 characters. Default `a`.', []],
])('from %j to %j, a documented option breaks in %j', (before, after, expected) => {
  expect(breaksOf(option, before, after)).toEqual(expected)
})

test("a default in a Python signature or in the settings' table must stay", () => {
  const python = (size: number) => ({
    'docs/reference/python.md': `### work()\n\n\`\`\`py\nwork(topic: str, size: int = ${size}) -> None\n\`\`\``,
  })
  const setting = (ms: number) => ({ 'docs/reference/settings.md': `| \`WAIT_MS\` | \`${ms}\` | A wait. |` })
  expect(breaksOf(python, 100, 10)).toEqual(['default'])
  expect(breaksOf(setting, 100, 10)).toEqual(['documented default'])
})

test.each([
  ['setting SLUICE_DEAD_AFTER_MS of broker', ['minimum 1000', 'maximum 86400000', 'default 300000']],
  ['setting SLUICE_ACCESS of sluice', ['choices guarded', 'choices open', 'default "guarded"']],
  ['cli sluice forward --timeout', ['minimum duration 1', 'maximum duration 86400000']],
  ['cli sluice relay --metrics-port', ['default none', 'minimum 1', 'maximum 65535']],
  ['http /topics/{topic}/jobs get parameters limit', ['default 100', 'minimum 1', 'maximum 1000']],
  ['client WorkOptions maxDeliveries', ['documented default 5', 'documented maximum 1000']],
])('the recorded release has the values of %s', (name, expected) => {
  const values = releasedContract().values[name]?.map(({ aspect, value }) => `${aspect} ${value}`)
  expect(values).toEqual(expect.arrayContaining(expected))
})
