import { describe, expect, test } from '@jest/globals'
import { encodeRecordBatch, type OutcomeSequence, stampBatch, toOffset } from '@sluice/domain'
import { BUILD_VERSION } from '@sluice/foundation'
import {
  compactCursorsBytesMax,
  type FirstCursorOperation,
  decodePartitionCommand,
  encodeAdvanceSource,
  encodeAppend,
  encodeClose,
  encodeCompactCursors,
  encodeCompacted,
  encodeHeldKeys,
  encodeLease,
  joinLeases,
  encodeRemoveAborts,
  encodeRemoveKeys,
  markPrioritised,
  encodeRemoveSource,
  encodeRequeueRange,
  encodeTransactionStep,
  encodeTrim,
  encodeFence,
  joinCompactCursors,
  type PartitionCommand,
} from '@sluice/partition'
import * as fc from 'fast-check'
import { LEASE_FORMS } from '../src/entries/lease-forms.js'

const ids = { consumerId: 3, requestId: '00112233445566778899aabbccddeeff' }
const OPERATIONS: readonly FirstCursorOperation[] = [
  { kind: 'deliver', ...ids, from: 5, to: 300, attempt: 2 ** 40 },
  { kind: 'set', ...ids, offset: 2 ** 52, forwardOnly: true },
  { kind: 'set', ...ids, offset: 0, forwardOnly: false },
  { kind: 'hold', ...ids, attempt: 7 },
  { kind: 'requeue', ...ids, from: 5, attempt: 7, orEarlier: true },
  { kind: 'requeue', ...ids, from: 5, attempt: 7, orEarlier: false },
]
const REQUEUE_RANGE = { kind: 'requeue-range', ...ids, from: 5, to: 300 } as const
const MESSAGES = [{ requestId: ids.requestId, from: 5, to: 300 }]
const LEASES: readonly (readonly [hex: string, operation: Parameters<typeof encodeLease>[0]])[] = [
  [
    `0103${ids.requestId}05ac0207ac0282d30a`,
    { kind: 'lease', ...ids, from: 5, to: 300, attempt: 7, at: 300, until: 174_466 },
  ],
  [`020301${ids.requestId}05ac02`, { kind: 'acknowledge', consumerId: 3, messages: MESSAGES }],
  [`0303ac0201${ids.requestId}05ac02`, { kind: 'extend', consumerId: 3, until: 300, messages: MESSAGES }],
  [
    `0403ac0202c3a901${ids.requestId}05ac02`,
    { kind: 'nack', consumerId: 3, until: 300, error: 'é', messages: MESSAGES },
  ],
  [
    `0503${ids.requestId}05060700ac02ffffffff0f`,
    { kind: 'lease', ...ids, from: 5, to: 6, attempt: 7, at: 0, until: 300, key: 2 ** 32 - 1 },
  ],
  [`0703`, { kind: 'forget', consumerId: 3 }],
  [`080305ac02`, { kind: 'set-aside', consumerId: 3, from: 5, to: 300 }],
  [`060305ac0200`, { kind: 'set-aside', consumerId: 3, from: 5, to: 300, key: 0 }],
]
const LEASES_OF_LEVEL_5: typeof LEASES = [
  [
    `0903${ids.requestId}05060700ac02`,
    { kind: 'lease', ...ids, from: 5, to: 6, attempt: 7, at: 0, until: 300, isDead: true },
  ],
  [`0a0301${ids.requestId}05ac02`, { kind: 'release', consumerId: 3, messages: MESSAGES }],
  [
    `0b0302c3a9017301${ids.requestId}05ac02`,
    { kind: 'reject', consumerId: 3, error: 'é', stack: 's', messages: MESSAGES },
  ],
  [`0c0301${ids.requestId}05ac02`, { kind: 'park', consumerId: 3, messages: MESSAGES }],
  [
    '0d0305080209020002040101',
    {
      kind: 'block',
      consumerId: 3,
      from: 5,
      to: 8,
      keys: [
        { key: 9, offsets: [5, 7] },
        { key: 4, offsets: [6] },
      ],
    },
  ],
  [`0e03${ids.requestId}07`, { kind: 'report-skipped', ...ids, attempt: 7 }],
  ['0f0305', { kind: 'redrive', consumerId: 3, offset: 5 }],
  ['10030509', { kind: 'redrive', consumerId: 3, offset: 5, key: 9 }],
  [
    `1103${ids.requestId}05070700ac020904`,
    { kind: 'lease', ...ids, from: 5, to: 7, attempt: 7, at: 0, until: 300, keys: [9, 4] },
  ],
]
const REDELIVERY = { kind: 'lease', ...ids, from: 5, to: 6, attempt: 7, at: 0, until: 300 } as const
const LEASES_OF_LEVEL_6: typeof LEASES = [
  [`1203ac0201${ids.requestId}05ac02`, { kind: 'postpone', consumerId: 3, until: 300, messages: MESSAGES }],
  [`1303${ids.requestId}05060700ac02`, { ...REDELIVERY, isolation: 'required' }],
  [`1403${ids.requestId}05060700ac02`, { ...REDELIVERY, isolation: 'waived' }],
  [
    `160301020901050800013701${ids.requestId}05ac02`,
    {
      kind: 'acknowledge',
      consumerId: 3,
      logEpoch: 2,
      finished: { at: 9, jobs: [{ offset: 5, timestamp: 8, isError: false, text: '7' }] },
      messages: MESSAGES,
    },
  ],
  [
    `1703090105013701${ids.requestId}05ac02`,
    { kind: 'extend', consumerId: 3, until: 9, progress: [{ offset: 5, text: '7' }], messages: MESSAGES },
  ],
  [`1803017701${ids.requestId}05060700ac02`, { ...REDELIVERY, worker: 'w' }],
  [`15030201${ids.requestId}05ac02`, { kind: 'acknowledge', consumerId: 3, logEpoch: 2, messages: MESSAGES }],
  [`2803${ids.requestId}05090700ac02020003`, { ...REDELIVERY, to: 9, offsets: [5, 8] }],
  ['190305', { kind: 'track', consumerId: 3, knownFrom: 5 }],
  ['1a030508090104', { kind: 'cancel', consumerId: 3, offset: 5, timestamp: 8, at: 9, key: 4 }],
  ['1b0305', { kind: 'end-backoff', consumerId: 3, offset: 5 }],
  ['1c030907', { kind: 'evict', consumerId: 3, before: 9, bytesMax: 7 }],
]
const LEASES_OF_LEVEL_7: typeof LEASES_OF_LEVEL_6 = [
  ['2903', { kind: 'open-outcome-log', consumerId: 3 }],
  ['2b030105', { kind: 'expire-outcomes', consumerId: 3, state: 'failed', before: 5 as OutcomeSequence }],
  ['2c0305', { kind: 'drop-outcome', consumerId: 3, offset: 5 }],
  [
    '3c0305090702080178',
    {
      kind: 'restore-failure',
      consumerId: 3,
      offset: 5,
      at: 9,
      timestamp: 7,
      attempts: 2,
      startedAt: 8,
      text: 'x',
    },
  ],
  [
    `5003${ids.requestId}01010202020701`,
    {
      kind: 'set',
      consumerId: 3,
      requestId: ids.requestId,
      offset: 1,
      forwardOnly: false,
      clearsCancellations: true,
      gaps: [
        [2, 4],
        [7, 8],
      ],
    },
  ],
  ['2d0305', { kind: 'forget-cancelled', consumerId: 3, before: 5 }],
  [
    `2a03${ids.requestId}01`,
    { kind: 'set', ...ids, offset: 1, forwardOnly: false, clearsCancellations: true },
  ],
  // Only the nested opcode needs this level.
  [
    `180301775a000001${ids.requestId}05060700ac02`,
    { ...REDELIVERY, worker: 'w', skips: { ranges: [], knownFrom: 0 } },
  ],
  ['510309', { kind: 'forget-revoked', consumerId: 3, at: 9 }],
  [
    `5a0308020601010111${'ab'.repeat(16)}050a010809040207`,
    {
      kind: 'lease',
      consumerId: 3,
      requestId: 'ab'.repeat(16),
      from: 5,
      to: 10,
      attempt: 1,
      at: 8,
      until: 9,
      keys: [4, 2, 7],
      skips: {
        ranges: [
          [6, 7],
          [8, 9],
        ],
        knownFrom: 8,
      },
    },
  ],
  [
    '5a0300000d050900',
    { kind: 'block', consumerId: 3, from: 5, to: 9, keys: [], skips: { ranges: [], knownFrom: 0 } },
  ],
  [
    '4b030508090207017801770137',
    {
      kind: 'cancel',
      consumerId: 3,
      offset: 5,
      timestamp: 8,
      at: 9,
      earlier: { attempts: 2, startedAt: 7, text: 'x', worker: 'w', progress: '7' },
    },
  ],
  [
    `320308030901${ids.requestId}05ac02`,
    { kind: 'extend', consumerId: 3, at: 8, until: 9, messages: MESSAGES },
  ],
]
const LEASES_OF_LEVEL_8: typeof LEASES_OF_LEVEL_6 = [
  [
    '6403050907060104020003',
    { kind: 'expire', consumerId: 3, from: 5, to: 9, at: 7, knownFrom: 6, keys: [4], offsets: [5, 8] },
  ],
  ['65030f05', { kind: 'redrive', consumerId: 3, offset: 5, ignoresDeadline: true }],
]
const LEASES_OF_LEVEL_9: typeof LEASES_OF_LEVEL_6 = [
  ['78030509', { kind: 'fail', consumerId: 3, from: 5, to: 9 }],
  [
    `790301730409017801${ids.requestId}05ac02`,
    { kind: 'nack', consumerId: 3, until: 9, error: 'x', stack: 's', messages: MESSAGES },
  ],
  [
    '7a0364050907060104020003',
    {
      kind: 'expire',
      consumerId: 3,
      from: 5,
      to: 9,
      at: 7,
      knownFrom: 6,
      keys: [4],
      offsets: [5, 8],
      keepsErrors: true,
    },
  ],
  [
    '7b0301793c05090702080178',
    {
      kind: 'restore-failure',
      consumerId: 3,
      offset: 5,
      at: 9,
      timestamp: 7,
      attempts: 2,
      startedAt: 8,
      text: 'x',
      lastError: 'y',
    },
  ],
]
const LEASES_OF_LEVEL_10: typeof LEASES_OF_LEVEL_6 = [
  ['7c030500', { kind: 'mark-failure', consumerId: 3, offset: 5, mark: 'discarded' }],
  ['7c030501', { kind: 'mark-failure', consumerId: 3, offset: 5, mark: 'dropped' }],
  ['7c030502', { kind: 'mark-failure', consumerId: 3, offset: 5, mark: 'claimed' }],
  [
    '7d030120ffffffff0f0204',
    { kind: 'inherit-marks', consumerId: 3, pages: [{ from: 32, discarded: -1, dropped: 2, claimed: 4 }] },
  ],
  ['7e0305', { kind: 'forget-marks', consumerId: 3, before: 5 }],
  [
    '6e03050900030001020afeffffff0fffffffff0f',
    {
      kind: 'prioritise',
      consumerId: 3,
      from: 5,
      to: 9,
      knownFrom: 0,
      offsets: [5, 6, 8],
      priorities: [5, 2 ** 31 - 1, -(2 ** 31)],
    },
  ],
  ['6f0300080509', { kind: 'set-aside', consumerId: 3, from: 5, to: 9, priority: 0 }],
  ['6f0301650f05', { kind: 'redrive', consumerId: 3, offset: 5, priority: -1, ignoresDeadline: true }],
  [
    `7003020506010700060900010001${'ab'.repeat(16)}0509010203`,
    {
      kind: 'lease',
      consumerId: 3,
      requestId: 'ab'.repeat(16),
      from: 5,
      to: 9,
      attempt: 1,
      at: 2,
      until: 3,
      limits: [
        { from: 5, to: 6, deliveriesMax: 7 },
        { from: 6, to: 9, stallsMax: 0 },
      ],
    },
  ],
]
const LEASES_OF_LEVEL_11: typeof LEASES_OF_LEVEL_6 = [
  [
    '74031600090000',
    {
      kind: 'acknowledge',
      consumerId: 3,
      messages: [],
      finished: { at: 9, jobs: [] },
      discardsCompleted: true,
    },
  ],
  ['75030501', { kind: 'discard-completed', consumerId: 3, offset: 5, hasOutcome: true }],
  ['770309750501', { kind: 'discard-completed', consumerId: 3, offset: 5, hasOutcome: true, callId: 9 }],
  ['7703097c0500', { kind: 'mark-failure', consumerId: 3, offset: 5, mark: 'discarded', callId: 9 }],
  [
    '760301607d0120ffffffff0f0000',
    {
      kind: 'inherit-marks',
      consumerId: 3,
      pages: [{ from: 32, discarded: -1, dropped: 0, claimed: 0, runEnd: 96 }],
    },
  ],
]
const ALL_LEASES = [
  ...LEASES,
  ...LEASES_OF_LEVEL_5,
  ...LEASES_OF_LEVEL_6,
  ...LEASES_OF_LEVEL_7,
  ...LEASES_OF_LEVEL_8,
  ...LEASES_OF_LEVEL_9,
  ...LEASES_OF_LEVEL_10,
  ...LEASES_OF_LEVEL_11,
]
const ID = ids.requestId
const WIDE_ID = `03000000${ID}`

function batch(): Uint8Array {
  const bytes = encodeRecordBatch({
    records: [{ timestamp: 1_700_000_000_000, key: null, value: Uint8Array.of(1, 2), headers: [] }],
  })
  stampBatch(bytes, toOffset(9), 4)
  return bytes
}

interface Golden {
  readonly kind: number
  readonly hex: string
  readonly command: PartitionCommand
  /** Absent: read, no longer written. */
  readonly encoded?: () => Uint8Array
}

/** The original encoding of every kind of entry, which must stay readable forever. */
const GOLDEN: readonly Golden[] = [
  {
    kind: 1,
    hex: `01${Buffer.from(batch()).toString('hex')}`,
    command: { kind: 'append', batch: batch() },
    encoded: () => encodeAppend(batch()),
  },
  {
    kind: 2,
    hex: `0201000000` + `01${WIDE_ID}00000000000014400000000000c07240`,
    command: { kind: 'cursors', operations: [{ kind: 'deliver', ...ids, from: 5, to: 300, attempt: 0 }] },
  },
  {
    kind: 3,
    hex: '030000000000002240',
    command: { kind: 'trim', logStart: 9 },
    encoded: () => encodeTrim(9),
  },
  {
    kind: 4,
    hex:
      '0406000000' +
      `01${WIDE_ID}00000000000014400000000000c072400000000000007042` +
      `02${WIDE_ID}0000000000003043000000000000f03f0000000000000000` +
      `02${WIDE_ID}000000000000000000000000000000000000000000000000` +
      `03${WIDE_ID}000000000000000000000000000000000000000000001c40` +
      `04${WIDE_ID}000000000000144000000000000000000000000000001c40` +
      `04${WIDE_ID}0000000000001440000000000000f03f0000000000001c40`,
    command: { kind: 'cursors', operations: OPERATIONS },
  },
  {
    kind: 5,
    hex: `05${ID}${'01'.repeat(16)}`,
    command: { kind: 'fence', ids: [ID, '01'.repeat(16)] },
    encoded: () => encodeFence([ID, '01'.repeat(16)]),
  },
  {
    kind: 6,
    hex:
      '0606' +
      `0103${ID}05ac02808080808020` +
      `0303${ID}8080808080808008` +
      `0203${ID}00` +
      `0403${ID}07` +
      `0603${ID}0507` +
      `0503${ID}0507`,
    command: { kind: 'cursors', operations: OPERATIONS },
    encoded: () => encodeCompactCursors(OPERATIONS),
  },
  {
    kind: 7,
    hex: `0703${ID}05ac02`,
    command: { kind: 'cursors', operations: [REQUEUE_RANGE] },
    encoded: () => encodeRequeueRange(REQUEUE_RANGE),
  },
  ...LEASES.map(([hex, operation]) => ({
    kind: 8,
    hex: `08${hex}`,
    command: { kind: 'cursors' as const, operations: [operation] },
    encoded: () => encodeLease(operation),
  })),
  {
    kind: 9,
    hex: `09${Buffer.from(batch()).toString('hex')}`,
    command: { kind: 'compact', batch: batch() },
    encoded: () => encodeCompacted(batch()),
  },
  ...[
    LEASES_OF_LEVEL_5,
    LEASES_OF_LEVEL_6,
    LEASES_OF_LEVEL_7,
    LEASES_OF_LEVEL_8,
    LEASES_OF_LEVEL_9,
    LEASES_OF_LEVEL_10,
    LEASES_OF_LEVEL_11,
  ].flatMap((samples) =>
    samples.map(([hex, operation]): Golden => ({
      kind: 10,
      hex: `0a${hex}`,
      command: { kind: 'cursors', operations: [operation] },
      encoded: () => encodeLease(operation),
    })),
  ),
  {
    kind: 10,
    hex: `0a${ALL_LEASES.map(([hex]) => hex).join('')}`,
    command: { kind: 'cursors', operations: ALL_LEASES.map(([, operation]) => operation) },
    encoded: () => joinLeases(ALL_LEASES.map(([, operation]) => encodeLease(operation))),
  },
  {
    kind: 11,
    hex: '0b6162',
    command: { kind: 'remove-source', id: 'ab' },
    encoded: () => encodeRemoveSource('ab'),
  },
  {
    kind: 12,
    hex: '0c7b2267726f7570223a2267222c22636f6e73756d65724964223a337d',
    command: { kind: 'held-keys', change: { group: 'g', consumerId: 3 } },
    encoded: () => encodeHeldKeys({ group: 'g', consumerId: 3 }),
  },
  {
    kind: 19,
    hex: '135b7b2266726f6d223a312c22746f223a337d5d',
    command: { kind: 'remove-keys', spans: [{ from: 1, to: 3 }] },
    encoded: () => encodeRemoveKeys([{ from: 1, to: 3 }]),
  },
  {
    kind: 20,
    hex: '140708',
    command: { kind: 'append', batch: Uint8Array.of(7, 8), hasPriority: true },
    encoded: () => markPrioritised(encodeAppend(Uint8Array.of(7, 8))),
  },
  {
    kind: 13,
    hex: '0d7b226964223a2273222c22706f736974696f6e223a312c22746f6b656e223a2274227d',
    command: { kind: 'advance-source', source: { id: 's', position: 1, token: 't' } },
    encoded: () => encodeAdvanceSource({ id: 's', position: 1, token: 't' }),
  },
  ...(
    [
      [
        '0e0007000000000000000200000000000000000008400000000000001040000000000000144001000000746b',
        {
          kind: 'begin',
          transaction: {
            producerId: 7n,
            epoch: 2,
            number: 3,
            startedAt: 4,
            timeoutMs: 5,
            transactionalId: 't',
            principal: 'k',
          },
        },
      ],
      [
        '0e010700000000000000020000000000000000000840',
        { kind: 'commit', transaction: { producerId: 7n, epoch: 2, number: 3 } },
      ],
      [
        '0e020700000000000000020000000000000000000840',
        { kind: 'abort', transaction: { producerId: 7n, epoch: 2, number: 3 } },
      ],
      [
        '0e030700000000000000020000000000000000000840',
        { kind: 'commit', transaction: { producerId: 7n, epoch: 2, number: 3 }, isShared: true },
      ],
      [
        '0e040700000000000000020000000000000000000840',
        { kind: 'abort', transaction: { producerId: 7n, epoch: 2, number: 3 }, isShared: true },
      ],
    ] as const
  ).map(([hex, step]) => ({
    kind: 14,
    hex,
    command: { kind: 'transaction' as const, step },
    encoded: () => encodeTransactionStep(step),
  })),
  { kind: 16, hex: '10', command: { kind: 'close' }, encoded: () => encodeClose() },
  {
    kind: 17,
    hex: '110000000000002240',
    command: { kind: 'remove-aborts', end: 9 },
    encoded: () => encodeRemoveAborts(9),
  },
  {
    kind: 18,
    hex: `12056b65793a31${Buffer.from(batch()).toString('hex')}`,
    command: { kind: 'append', batch: batch(), principal: 'key:1' },
    encoded: () => encodeAppend(batch(), 'key:1'),
  },
]

describe.each(GOLDEN)('entries of kind $kind', ({ kind, hex, command, encoded }) => {
  test('are decoded from their original bytes', () => {
    expect(decodePartitionCommand(new Uint8Array(Buffer.from(hex, 'hex')))).toEqual(command)
  })

  test('are encoded to their original bytes', () => {
    const bytes = encoded?.()
    expect(bytes && Buffer.from(bytes).toString('hex')).toBe(kind === 2 || kind === 4 ? undefined : hex)
  })
})

test('the batch in an append entry has the bytes that it always had', () => {
  expect(Buffer.from(batch()).toString('hex')).toBe(
    '00000000000000090000003a00000004022992d8440000000000000000018bcfe568000000018bcfe56800ffffffffffffffffffffffffffff00000001100000000104010200',
  )
})

test('reading an unknown kind gives a typed error that names this version', () => {
  const known = new Set(GOLDEN.map(({ kind }) => kind))
  for (let kind = 0; kind < 256; kind++) {
    if (known.has(kind)) continue
    const entry = Uint8Array.of(kind, 1, 2, 3, 4, 5, 6, 7, 8)
    expect(() => decodePartitionCommand(entry)).toThrow(
      expect.objectContaining({
        code: 'UNSUPPORTED_VERSION',
        message: expect.stringMatching(
          new RegExp(
            `partition command of kind ${kind} was written by a later version than ${BUILD_VERSION}`,
          ),
        ),
      }),
    )
  }
})

const position = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const named = {
  consumerId: fc.integer({ min: 0, max: 2 ** 32 - 1 }),
  requestId: fc
    .uint8Array({ minLength: 16, maxLength: 16 })
    .map((bytes) => Buffer.from(bytes).toString('hex')),
}
const operation: fc.Arbitrary<FirstCursorOperation> = fc.oneof(
  fc.record({
    kind: fc.constant('deliver' as const),
    ...named,
    from: position,
    to: position,
    attempt: position,
  }),
  fc.record({ kind: fc.constant('set' as const), ...named, offset: position, forwardOnly: fc.boolean() }),
  fc.record({ kind: fc.constant('hold' as const), ...named, attempt: position }),
  fc.record({
    kind: fc.constant('requeue' as const),
    ...named,
    from: position,
    attempt: position,
    orEarlier: fc.boolean(),
  }),
)

test('a requeue entry is CORRUPT_BATCH if it is truncated, has trailing bytes or has an empty range', () => {
  const whole = encodeRequeueRange(REQUEUE_RANGE)
  const none = encodeRequeueRange({ ...REQUEUE_RANGE, to: REQUEUE_RANGE.from })
  for (const bytes of [whole.subarray(0, -1), whole.subarray(0, 9), Uint8Array.of(...whole, 1), none])
    expect(() => decodePartitionCommand(bytes)).toThrow(expect.objectContaining({ code: 'CORRUPT_BATCH' }))
})

const FORMS = [...new Set(Object.values(LEASE_FORMS).flat())]

test.each(FORMS)('lease opcode $opcode has a sample', ({ opcode }) => {
  expect(ALL_LEASES.map(([, operation]) => encodeLease(operation)[1])).toContain(opcode)
})

test.each<[string, (opcode: number) => number[]]>([
  ['alone', (opcode) => [8, opcode, 3]],
  ['after another operation', (opcode) => [10, 7, 3, opcode, 3]],
  ['after a worker', (opcode) => [10, 24, 3, 0, opcode]],
  ['after a time', (opcode) => [10, 50, 3, 0, opcode]],
  ['after skipped offsets', (opcode) => [10, 90, 3, 0, 0, opcode]],
])('an unknown lease opcode %s is UNSUPPORTED_VERSION', (_, entryWith) => {
  for (const opcode of [0, 127, 255])
    expect(() => decodePartitionCommand(Uint8Array.from(entryWith(opcode)))).toThrow(
      expect.objectContaining({ code: 'UNSUPPORTED_VERSION' }),
    )
})

test('lease operations that are truncated, have trailing bytes or are in the wrong kind of entry are CORRUPT_BATCH', () => {
  for (const [, operation] of ALL_LEASES) {
    const whole = encodeLease(operation)
    const cut = Array.from({ length: whole.length - 1 }, (_, end) => whole.subarray(0, end + 1))
    for (const bytes of [...cut, Uint8Array.of(...whole, 1), Uint8Array.of(8, 9, ...whole.subarray(2))])
      expect(() => decodePartitionCommand(bytes)).toThrow(expect.objectContaining({ code: 'CORRUPT_BATCH' }))
  }
})

describe('compact cursor operations', () => {
  test('are decoded unchanged, whatever the numbers', async () => {
    await fc.assert(
      fc.property(fc.array(operation, { maxLength: 20 }), (operations) => {
        const compact = decodePartitionCommand(encodeCompactCursors(operations))
        expect(compact).toEqual({ kind: 'cursors', operations })
      }),
    )
  })

  test('that are truncated or have trailing bytes are CORRUPT_BATCH, never other operations', async () => {
    await fc.assert(
      fc.property(fc.array(operation, { minLength: 1, maxLength: 5 }), fc.nat(), (operations, n) => {
        const whole = encodeCompactCursors(operations)
        const cut = whole.subarray(0, 1 + (n % (whole.length - 1)))
        for (const bytes of [cut, Uint8Array.of(...whole, n % 256)])
          expect(() => decodePartitionCommand(bytes)).toThrow(
            expect.objectContaining({ code: 'CORRUPT_BATCH' }),
          )
      }),
    )
  })

  test('with an unsafe integer are CORRUPT_BATCH', () => {
    const hold = (attempt: string): Uint8Array =>
      new Uint8Array(Buffer.from(`06010403${ID}${attempt}`, 'hex'))
    expect(decodePartitionCommand(hold('ffffffffffffff0f'))).toMatchObject({
      operations: [{ attempt: Number.MAX_SAFE_INTEGER }],
    })
    for (const large of ['8080808080808010', '808080808080808001', 'ff'.repeat(20)])
      expect(() => decodePartitionCommand(hold(large))).toThrow(
        expect.objectContaining({ code: 'CORRUPT_BATCH' }),
      )
  })

  test('an unknown operation is CORRUPT_BATCH', () => {
    const bytes = new Uint8Array(Buffer.from(`06010703${ID}07`, 'hex'))
    expect(() => decodePartitionCommand(bytes)).toThrow(expect.objectContaining({ code: 'CORRUPT_BATCH' }))
  })

  test('typically take at most 33 bytes', () => {
    const usual: FirstCursorOperation = { kind: 'deliver', ...ids, from: 100_000, to: 100_001, attempt: 1 }
    expect(encodeCompactCursors([usual]).length).toBeLessThanOrEqual(33)
  })
})

test('joining single-operation entries equals encoding the operations together', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.constantFrom(...OPERATIONS), { minLength: 1, maxLength: 300, size: 'max' }),
      (operations) => {
        const joined = joinCompactCursors(operations.map((operation) => encodeCompactCursors([operation])))
        expect(Buffer.compare(joined, encodeCompactCursors(operations))).toBe(0)
        expect(joined.length).toBeLessThanOrEqual(compactCursorsBytesMax(operations.length))
      },
    ),
    { seed: 12, numRuns: 50 },
  )
})
