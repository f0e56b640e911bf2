import { expect, test } from '@jest/globals'
import { redactedUrl, withCredentialsOf } from '../src/supervisor/database-url.js'

test.each([
  ['postgres://me:hunter2@127.0.0.1:1/db', 'postgres://me:***@127.0.0.1:1/db'],
  ['postgres://me@127.0.0.1/db?password=hunter2', 'postgres://me@127.0.0.1/db?password=***'],
  [
    'postgres://127.0.0.1/db?user=me@shop&password=hunter@2',
    'postgres://127.0.0.1/db?user=me@shop&password=***',
  ],
  ['postgres:///db?host=/run&PassWord=hunter2', 'postgres:///db?host=/run&PassWord=***'],
  ['postgres://127.0.0.1/db?p%61ssword=hunter2', 'postgres://127.0.0.1/db?password=***'],
  ['postgres://127.0.0.1/db?sslpassword=hunter2&password=hunter2', 'postgres://127.0.0.1/db?sslpassword=***'],
  ['postgres://127.0.0.1/db?password=hun&ter#2', 'postgres://127.0.0.1/db?password=***'],
  ['postgres://me:12/hunter2@127.0.0.1/db', 'postgres://***'],
  ['postgres://me:a@b#hunter2@127.0.0.1/db', 'postgres://***'],
  ['postgres://127.0.0.1/db?sslmode=require;password=hunter2', 'postgres://***'],
  ['postgres://me:hun/ter2@127.0.0.1/db', '(not a URL)'],
  [
    'postgres://me@127.0.0.1/db?sslmode=require&passfile=/p',
    'postgres://me@127.0.0.1/db?sslmode=require&passfile=/p',
  ],
])('%s is shown as %s', (url, shown) => {
  expect(redactedUrl(url)).toBe(shown)
})

test("a server's credentials are given only to URLs of the same server", () => {
  const server = 'postgres://me:new@127.0.0.1:1/postgres'
  expect(withCredentialsOf(server, 'postgres://me@127.0.0.1:1/db')).toBe('postgres://me:new@127.0.0.1:1/db')
  const other = 'postgres://me:own@127.0.0.1:2/db'
  expect(withCredentialsOf(server, other)).toBe(other)
})
