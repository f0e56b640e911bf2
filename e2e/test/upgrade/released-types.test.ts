import { fileURLToPath } from 'node:url'
import { beforeAll, describe, expect, test } from '@jest/globals'
import type { JobCounts, Queue, Sluice } from '@sluice/client'
import { releasedContract } from '../../src/checks/surface/contract.js'
import { declarationsOf } from '../../src/checks/surface/declarations.js'
import { typeBreaks } from '../../src/checks/surface/type-breaks.js'
import { inCheckout } from './scratch-checkout.js'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))

test('the exported types support every use of those of the last release', () => {
  // The comment of `typeBreaks` says how to repair each finding.
  expect(typeBreaks(releasedContract().declarations, ROOT)).toEqual([])
})

/** Each case is a change, the released and the current declaration of one export, and the findings. */
const CASES: readonly (readonly [string, string, string, ...string[]])[] = [
  ['a new optional member', 'interface AOptions { a: 1 }', 'interface AOptions { a: 1; b?: 1 }'],
  ['an option that accepts more', 'interface BOptions { a: 1 }', 'interface BOptions { a?: 1 | 2 }'],
  [
    'a new member of a type that the library creates',
    'interface Worker { a: 1 }',
    'interface Worker { a: 1; b: 1 }',
  ],
  [
    'a new parameter in an overload',
    'interface Job { f(): void }',
    'interface Job { f(a: 1): void; f(): void }',
  ],
  [
    'a parameter that accepts more',
    'declare class C { #a: 1; f(a: 1): Worker }',
    'declare class C { #a: 1; f(a: 1 | 2): Worker; g(): void }',
  ],
  [
    'a new required option',
    'interface DOptions { a?: 1 }',
    'interface DOptions { a?: 1; b: 1 }',
    'DOptions rejects a value that it accepted',
  ],
  [
    'a removed option',
    'interface EOptions { a?: 1; b?: 1 }',
    'interface EOptions { a?: 1 }',
    'EOptions has lost a member',
  ],
  [
    'a new required member of a record',
    'interface F<T> { a: T }',
    'interface F<T> { a: T; b: 1 }',
    'F rejects a value that it accepted',
  ],
  [
    'a member that becomes optional',
    'interface Message { a: 1 }',
    'interface Message { a?: 1 }',
    'Message no longer provides what it did',
  ],
  [
    'a new value of a returned union',
    'type G = 1 | 2',
    'type G = 1 | 2 | 3',
    'G no longer provides what it did',
  ],
  [
    'a callback that receives more',
    'type HHandler = (a: 1) => void',
    'type HHandler = (a: 1 | 2) => void',
    'HHandler rejects a value that it accepted',
  ],
  [
    'a narrower parameter of a method',
    'declare class I { f(a: 1 | 2): void }',
    'declare class I { f(a: 1): void }',
    'I.f() rejects arguments that it accepted',
    'I.f() can no longer be passed as a callback',
  ],
  [
    'a parameter that becomes required',
    'declare class J { constructor(a?: 1) }',
    'declare class J { constructor(a: 1 | undefined) }',
    'new J() rejects arguments that it accepted',
  ],
  [
    'a new optional parameter',
    'interface Queue { f: () => void }',
    'interface Queue { f: (a?: 1) => void }',
    'Queue.f() can no longer be passed as a callback',
  ],
  [
    'a narrower return type',
    'declare class K { f(): Promise<void> }',
    'declare class K { f(): Promise<void> & Worker }',
    'K.f() has a narrower return type',
  ],
  [
    'a wider return type',
    'declare function l<T>(a: T): T',
    'declare function l<T>(a: T): T | undefined',
    'l() has a wider return type',
  ],
  [
    'a removed overload',
    'declare class M { f(a: 1): 1; f(a: 2): 1 }',
    'declare class M { f(a: 1): 1 }',
    'M.f() rejects arguments that it accepted',
    'M.f() can no longer be passed as a callback',
  ],
  [
    'a wider field of a class',
    'declare class N { a: string }',
    'declare class N { a: string | undefined }',
    'N.a no longer provides what it did',
  ],
  [
    'a type parameter without its default',
    'interface OOptions<T = 1> { a: T }',
    'interface OOptions<T> { a: T }',
    'OOptions rejects a value that it accepted',
    'OOptions has lost a member',
  ],
  ['a constant of another type', 'declare const P: string', 'declare const P: number', 'P has another type'],
  ['a removed export', 'type Q = 1', 'type Renamed = 1', 'Q is no longer exported'],
]

describe('the comparison of types', () => {
  let findings: readonly string[]

  beforeAll(() => {
    const checkout = (column: 1 | 2, testing: string) => ({
      'libs/client/src/index.ts': "export * from './cases.js'",
      'libs/client/src/cases.ts': CASES.map((one) => `export ${one[column]}`).join('\n'),
      'apps/cli/src/test-broker/index.ts': testing,
    })
    const released = inCheckout(checkout(1, 'export function start(a: string): Unknown {}'), declarationsOf)
    const current = checkout(2, 'export function start(a: string, b = 1): void {}')
    findings = inCheckout(current, (root) => typeBreaks(released, root)).map(({ finding }) => finding)
  })

  test.each(CASES.map(([change, released, , ...expected]) => ({ change, released, expected })))(
    '$change has the findings $expected',
    ({ released, expected }) => {
      const name = /(?:interface|type|class|function|const) (\w+)/.exec(released)![1]!
      expect(findings.filter((finding) => new RegExp(`^(new )?${name}\\b`).test(finding))).toEqual(expected)
    },
  )

  test('it covers sluice/testing', () => {
    expect(findings).toContain('start() can no longer be passed as a callback')
  })

  test('it reports a released type that it cannot resolve', () => {
    expect(findings).toContain('released/apps/cli/src/test-broker/index.ts has an unresolved type')
  })
})

test('a stub of countJobs() needs only the counts of version 0.9.0, despite the overload for priorities', async () => {
  const counts = {} as JobCounts
  // `npm run types` checks this assignment.
  const stub: Pick<Queue, 'countJobs'> & Pick<Sluice, 'countJobs'> = {
    countJobs: () => Promise.resolve(counts),
  }
  expect(await stub.countJobs()).toBe(counts)
})
