import { expect, test } from '@jest/globals'
import { ERROR_CODES } from '@sluice/domain'
import { API_ERROR_CODES, SluiceError } from '../src/sluice-error.js'

test('the library knows every code of the API', () => {
  expect([...API_ERROR_CODES].sort()).toEqual(Object.keys(ERROR_CODES).sort())
})

test.each(['response', 'answer'])('an error has the body under both names when it is given as %s', (name) => {
  const body = { field: 'topic' }
  const error = new SluiceError('INVALID_REQUEST', 'no', { retriable: false, outcome: 'no', [name]: body })
  expect([error.response, error.answer]).toEqual([body, body])
})
