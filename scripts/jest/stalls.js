/**
 * With SLUICE_TEST_STALLS=true, the process stalls at random during each test, as on an overloaded machine. A test that
 * then fails depends on timing.
 */
import { clearImmediate, clearTimeout, setImmediate, setTimeout } from 'node:timers'
import { afterEach, beforeEach } from '@jest/globals'

const STALL_MS = { min: 250, max: 550 }
/** Most tests finish within milliseconds, so the first stall comes early. */
const FIRST_GAP_MS = { min: 2, max: 60 }
const GAP_MS = { min: 20, max: 1500 }

const between = ({ min, max }) => min + Math.random() * (max - min)

let immediate
let timer

function stall(nextGap) {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, between(STALL_MS))
  stallAfter(nextGap)
}

function stallAfter(gap) {
  timer = setTimeout(stall, between(gap), GAP_MS).unref()
}

if (process.env.SLUICE_TEST_STALLS === 'true') {
  beforeEach(() => {
    if (Math.random() < 0.5) immediate = setImmediate(stall, FIRST_GAP_MS)
    else stallAfter(FIRST_GAP_MS)
  })
  afterEach(() => {
    clearImmediate(immediate)
    clearTimeout(timer)
  })
}
