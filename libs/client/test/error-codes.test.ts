import { expect, test } from '@jest/globals'
import { ERROR_CODES } from '@sluice/domain'
import { API_ERROR_CODES } from '../src/sluice-error.js'

test('the library knows every code of the API', () => {
  expect([...API_ERROR_CODES].sort()).toEqual(Object.keys(ERROR_CODES).sort())
})
