import { expect, test } from '@jest/globals'
import { issueToken, isValidToken } from '../src/resume-token.js'
import { TcpProfile } from '../src/tcp/tcp-profile.js'

const HOUR_MS = 3_600_000
const ann = { number: 3, passwordHash: 'salt:hash', tcp: new TcpProfile() }
const token = issueToken(ann, 0)

test('a token is valid for twelve hours', () => {
  expect(isValidToken(token, ann, 12 * HOUR_MS - 1)).toBe(true)
  expect(isValidToken(token, ann, 12 * HOUR_MS)).toBe(false)
})

test('a token is not valid for another account, even with the same name', () => {
  expect(isValidToken(token, { ...ann, number: 4 }, 0)).toBe(false)
  expect(isValidToken(token, { ...ann, passwordHash: 'other:hash' }, 0)).toBe(false)
})

test.each(['', 'NaN.', `9${token}`, token.slice(0, -1), `${token.slice(0, -1)}é`])(
  'the malformed or altered token "%s" is rejected',
  (altered) => expect(isValidToken(altered, ann, 0)).toBe(false),
)
