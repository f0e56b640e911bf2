import { EventEmitter } from 'node:events'
import { afterEach, expect, jest, test } from '@jest/globals'
import { stopSignal } from '@sluice/foundation'
import { ManualClock } from '@sluice/foundation/testing'

afterEach(() => void jest.useRealTimers())

test.each(['SIGINT', 'SIGTERM'])(
  '%s aborts the signal, and the default action returns after half a second',
  (name) => {
    jest.useFakeTimers()
    const source = new EventEmitter()
    const { signal } = stopSignal(source)
    source.emit(name)
    expect(signal.aborted).toBe(true)
    jest.advanceTimersByTime(499)
    expect(source.eventNames()).toEqual(['SIGINT', 'SIGTERM'])
    jest.advanceTimersByTime(1)
    expect(source.eventNames()).toEqual([])
  },
)

test('a signal counts as repeated only half a second after the first', () => {
  const source = new EventEmitter()
  const clock = new ManualClock()
  const onRepeat = jest.fn()
  stopSignal(source, { onRepeat, clock })
  source.emit('SIGINT')
  source.emit('SIGINT')
  expect(onRepeat).not.toHaveBeenCalled()
  clock.advance(500)
  source.emit('SIGTERM')
  expect(onRepeat).toHaveBeenCalledTimes(1)
})

test.each([
  [{}, { isHandled: false, isAborted: false }],
  [{ onHangUp: 'ignore' }, { isHandled: true, isAborted: false }],
  [{ onHangUp: 'stop' }, { isHandled: true, isAborted: true }],
] as const)('SIGHUP with %j: %j', (options, expected) => {
  const source = new EventEmitter()
  const { signal } = stopSignal(source, options)
  expect({ isHandled: source.emit('SIGHUP'), isAborted: signal.aborted }).toEqual(expected)
})
