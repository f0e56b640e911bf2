import { expect, test } from '@jest/globals'
import { endsTransaction } from '../src/database/drivers/ends-transaction.js'

test.each([
  'COMMIT',
  ' end work;',
  'Abort',
  'ROLLBACK AND CHAIN',
  "PREPARE TRANSACTION 'a'",
  'SELECT 1;rollback; SELECT 2',
  "-- it's\ncommit",
  '/* a /* nested */ comment */ COMMIT',
  "SELECT '\\'; COMMIT",
  "SELECT date'\\', a$b$; COMMIT",
  'CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT 1; END; END',
])('%j ends a transaction', (sql) => {
  expect(endsTransaction(sql)).toBe(true)
})

test.each([
  'ROLLBACK TO a',
  'rollback  work /**/ to savepoint a',
  'PREPARE a AS SELECT 1',
  'SELECT CASE WHEN true THEN 1 END',
  'CREATE TEMP TABLE a () ON COMMIT DROP',
  `SELECT 'it''s; commit' AS "; end" -- ; abort`,
  "SELECT E'''\\'; commit'",
  'DO $a$ BEGIN PERFORM $$;$$; END $a$',
  'CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT 1; SELECT 2; END',
])('%j does not end a transaction', (sql) => {
  expect(endsTransaction(sql)).toBe(false)
})
