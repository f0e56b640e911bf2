import { expect, test } from '@jest/globals'
import { IntendedBreaks } from './intended-breaks.js'

const CHANGELOG = `# Changelog

## 0.12.0 (unreleased)

### Breaks

- \`--old\` is removed. Pass \`--new\`.
- A key is now required.
- A key is now longer.

### Fixed

- A crash.

## 0.11.0

### Breaks

- An earlier break.
`
const LIST = `# A comment
guides | README.md, example 2 | \`--old\` is removed
node | publishes | A key is now required
`

const fail = (): never => {
  throw new Error('exit code 1')
}

test('a listed case may fail, and is stale until it does', async () => {
  const breaks = new IntendedBreaks('guides', LIST, CHANGELOG)
  await breaks.run('README.md, example 2', () => undefined)
  expect(breaks.stale()).toEqual(['README.md, example 2'])
  await breaks.run('README.md, example 2', fail)
  expect(breaks.stale()).toEqual([])
})

test.each(['README.md, example 3', 'publishes'])('the failure of "%s" is not excused', async (name) => {
  await expect(new IntendedBreaks('guides', LIST, CHANGELOG).run(name, fail)).rejects.toThrow(
    `"guides | ${name}" is not in intended-breaks.txt:\nexit code 1`,
  )
})

test.each(['A crash', 'An earlier break', 'A key is now', 'No such entry'])(
  '"%s" does not name one break of the newest version',
  (words) => {
    expect(() => new IntendedBreaks('guides', `node | publishes | ${words}`, CHANGELOG)).toThrow(
      'Exactly one entry',
    )
  },
)

test.each(['node | publishes', 'node | publishes | ', 'ruby | publishes | A key is now required'])(
  'the line "%s" is rejected',
  (line) => {
    expect(() => new IntendedBreaks('guides', line, CHANGELOG)).toThrow('must be')
  },
)
