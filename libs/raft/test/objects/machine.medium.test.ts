import { getEventListeners } from 'node:events'
import { describe, expect, jest, test } from '@jest/globals'
import { thrownErrors } from '@sluice/foundation/testing'
import * as fc from 'fast-check'
import { CommandFailedError } from '../../src/node/errors.js'
import { applyContext } from '../../src/objects/apply-context.js'
import { decodeCommand, encodeCommand, type ReplicatedCommand } from '../../src/objects/command.js'
import { defineReplicated, replicated, type ReplicatedDecorator } from '../../src/objects/definition.js'
import {
  CodeVersionError,
  ReplicatedDecodeError,
  ReplicatedDefinitionError,
  ReplicatedMethodError,
  SessionExpiredError,
  UnsupportedValueError,
} from '../../src/objects/errors.js'
import type { Replicated } from '../../src/objects/handle.js'
import { ReplicatedMachine } from '../../src/objects/replicated-machine.js'
import { SessionClient } from '../../src/objects/session-client.js'
import { decodeValue, encodeValue } from '../../src/objects/value-codec.js'
import { applyAt, contentOf, follower, LocalGroup, pieces } from './harness.js'

class Account {
  balance = 0
  history: number[] = []
  lastMs = 0

  @replicated deposit(amount: number): number {
    if (amount <= 0) throw new RangeError('nothing to deposit')
    this.balance += amount
    this.history.push(amount)
    this.lastMs = applyContext().timeMs
    return this.balance
  }

  @replicated({ version: 1, of: 'deposit' }) depositWithBonus(amount: number): number {
    return this.deposit(amount + 1)
  }

  @replicated({ version: 2 }) draw(): number {
    return applyContext().random.below(1_000_000)
  }

  total(): number {
    return this.balance
  }
}

function made(): { group: LocalGroup; account: Replicated<Account> } {
  const machine = new ReplicatedMachine()
  const account = machine.add('account', new Account())
  return { group: new LocalGroup(machine).open(), account }
}

describe('a handle', () => {
  test('runs replicated methods through the log, and returns their result', async () => {
    const { group: local, account } = made()
    expect(await account.deposit(5)).toBe(5)
    expect(await account.deposit(2)).toBe(7)
    expect(local.log).toHaveLength(2)
    expect(account.local.balance).toBe(7)
  })

  test('runs every other method locally, after a barrier', async () => {
    const { group: local, account } = made()
    await account.deposit(5)
    expect(await account.total()).toBe(5)
    expect([local.barriers, local.log.length]).toEqual([1, 1])
  })

  test('can be awaited without being called', async () => {
    const { account } = made()
    expect(await Promise.resolve(account)).toBe(account)
  })

  test('stops waiting on an abort or a timeout', async () => {
    const { account } = made()
    const reason = new Error('enough')
    await expect(account.with({ signal: AbortSignal.abort(reason) }).deposit(1)).rejects.toBe(reason)
  })

  test('leaks nothing on a long-lived signal', async () => {
    const { account } = made()
    const { signal } = new AbortController()
    // `AbortSignal.any()` leaves an entry on the source signal for each signal that it derives.
    const any = jest.spyOn(AbortSignal, 'any')
    await account.with({ signal }).deposit(1)
    await account.with({ signal, timeoutMs: 10_000 }).deposit(1)
    expect(any).not.toHaveBeenCalled()
    expect(getEventListeners(signal, 'abort')).toEqual([])
    any.mockRestore()
  })
})

describe('a method that throws', () => {
  test('has its error as its result, on every node, and the replica continues', async () => {
    const { group: local, account } = made()
    await expect(account.deposit(-1)).rejects.toThrow(ReplicatedMethodError)
    await expect(account.deposit(-1)).rejects.toMatchObject({
      thrownName: 'RangeError',
      message: 'nothing to deposit',
      retriable: false,
    })
    expect(await account.deposit(3)).toBe(3)
    const other = new ReplicatedMachine()
    other.add('account', new Account())
    follower(other)
    expect(applyAt(other, local.log, 1)).toEqual({
      kind: 'thrown',
      name: 'RangeError',
      message: 'nothing to deposit',
    })
  })
})

describe('replicas', () => {
  test('that apply the same calls have the same state, including time and randomness', async () => {
    const { group: local, account } = made()
    await local.machine.setCodeVersion(2)
    for (let i = 1; i < 20; i++) {
      local.timeMs += i * 10
      await account.deposit(i)
      await account.draw()
    }
    const other = new ReplicatedMachine()
    other.add('account', new Account())
    follower(other)
    for (let i = 1; i <= local.log.length; i++) applyAt(other, local.log, i)
    expect(await contentOf(other)).toEqual(await contentOf(local.machine))
  })

  test('outside of a method there is no context', () => {
    expect(() => applyContext()).toThrow(/inside a replicated method/)
  })
})

describe('code versions', () => {
  test('a name stands for the newest version that the group runs', async () => {
    const { group: local, account } = made()
    const changes: number[][] = []
    local.machine.onCodeVersionChanged = (version, before) => changes.push([version, before])
    expect(local.machine.selfCodeVersion).toBe(2)
    expect(await account.deposit(10)).toBe(10)
    await expect(account.draw()).rejects.toThrow(CodeVersionError)
    await local.machine.setCodeVersion(1)
    expect(await account.deposit(10)).toBe(21)
    expect(changes).toEqual([[1, 0]])
  })

  test('never goes back, and never to one that this node does not have', async () => {
    const { group: local } = made()
    await local.machine.setCodeVersion(2)
    await expect(local.machine.setCodeVersion(1)).rejects.toThrow(ReplicatedMethodError)
    await expect(local.machine.setCodeVersion(3)).rejects.toThrow(CodeVersionError)
    await expect(local.machine.setCodeVersion(0.5)).rejects.toThrow(CodeVersionError)
  })

  test('a node without the code that the group runs stops', () => {
    const old = new ReplicatedMachine()
    old.add('account', defineReplicated({ balance: 0, deposit: (n: number) => n }, { deposit: {} }))
    follower(old)
    const at = { index: 1, term: 1, timeMs: 0 }
    expect(() => old.apply(encodeCommand({ kind: 'version', version: 1 }), at)).toThrow(CodeVersionError)
  })

  test('an unknown method and an invalid command give error results', () => {
    const machine = new ReplicatedMachine()
    machine.add('account', new Account())
    follower(machine)
    const at = { index: 1, term: 1, timeMs: 0 }
    expect(machine.apply(encodeCommand({ kind: 'call', method: 9, args: [] }), at)).toMatchObject({
      kind: 'thrown',
    })
    expect(machine.apply(Uint8Array.from([9, 9]), at)).toMatchObject({ kind: 'thrown' })
  })

  test('methods of later versions do not change earlier method ids', async () => {
    const numbers = async (object: object): Promise<Uint8Array> => {
      const machine = new ReplicatedMachine()
      const handle = machine.add('o', object) as unknown as { b(): Promise<unknown> }
      const local = new LocalGroup(machine).open()
      await handle.b()
      return local.log[0]!.payload
    }
    const methods = { x: 0, a: () => 1, b: () => 2, aa: () => 3 }
    const first = await numbers(defineReplicated({ ...methods }, { a: {}, b: {} }))
    const later = await numbers(defineReplicated({ ...methods }, { a: {}, b: {}, aa: { version: 1 } }))
    expect(later).toEqual(first)
  })
})

describe('sessions', () => {
  test('a cancelled call is not retried', async () => {
    const session = new SessionClient(1)
    let attempts = 0
    const send = (): Promise<never> => {
      attempts++
      return Promise.reject(new CommandFailedError('ABORTED', 'unknown'))
    }
    await expect(session.call(send)).rejects.toMatchObject({ reason: 'ABORTED' })
    expect(attempts).toBe(1)
  })

  test('a call whose response was lost is retried, and applied once', async () => {
    const { group: local, account } = made()
    const session = await local.machine.openSession()
    local.losesNextResponse = true
    expect(await account.with({ session }).deposit(5)).toBe(5)
    expect(local.log).toHaveLength(3)
    expect(account.local.history).toEqual([5])
  })

  test('without a session the same call is an error whose outcome is unknown', async () => {
    const { group: local, account } = made()
    local.losesNextResponse = true
    await expect(account.deposit(5)).rejects.toMatchObject({ outcome: 'unknown' })
  })

  test('a call in an expired session fails, and is not applied', async () => {
    const machine = new ReplicatedMachine({ sessions: { sessionsMax: 2 } })
    const account = machine.add('account', new Account())
    const local = new LocalGroup(machine).open()
    const sessions = [await machine.openSession(), await machine.openSession(), await machine.openSession()]
    await expect(account.with({ session: sessions[0]! }).deposit(1)).rejects.toThrow(SessionExpiredError)
    expect(await account.with({ session: sessions[1]! }).deposit(1)).toBe(1)
    local.timeMs += 3_600_000
    await expect(account.with({ session: sessions[1]! }).deposit(1)).rejects.toMatchObject({
      outcome: 'unknown',
    })
    expect(account.local.history).toEqual([1])
  })

  test('cached results are limited, and a retry whose result was evicted is not applied again', () => {
    const machine = new ReplicatedMachine({ sessions: { answersMax: 2 } })
    machine.add('account', new Account())
    follower(machine)
    const at = (index: number): { index: number; term: number; timeMs: number } => ({
      index,
      term: 1,
      timeMs: 0,
    })
    machine.apply(encodeCommand({ kind: 'open-session' }), at(1))
    const call = (sequence: number): Uint8Array =>
      encodeCommand({ kind: 'session-call', session: 1, sequence, unansweredFrom: 1, method: 0, args: [1] })
    for (let sequence = 1; sequence <= 4; sequence++) machine.apply(call(sequence), at(1 + sequence))
    expect(machine.apply(call(4), at(6))).toEqual({ kind: 'value', value: 4 })
    expect(machine.apply(call(1), at(7))).toEqual({ kind: 'session-expired' })
    expect(machine.apply(call(5), at(8))).toEqual({ kind: 'value', value: 5 })
  })

  test('are part of the snapshot', async () => {
    const { group: local, account } = made()
    const session = await local.machine.openSession()
    await account.with({ session }).deposit(5)
    const repeated = local.log.at(-1)!.payload
    const other = new ReplicatedMachine()
    const copy = other.add('account', new Account())
    follower(other)
    await other.restore(pieces(await contentOf(local.machine)))
    expect(other.apply(repeated, { index: 9, term: 1, timeMs: local.timeMs })).toEqual({
      kind: 'value',
      value: 5,
    })
    expect(copy.local.history).toEqual([5])
  })
})

describe('snapshots', () => {
  test('hold the state at the time of capture', async () => {
    const { group: local, account } = made()
    await account.deposit(5)
    const capture = local.machine.capture()
    await account.deposit(6)
    const parts: Uint8Array[] = []
    for await (const chunk of capture.chunks()) parts.push(chunk)
    const other = new ReplicatedMachine()
    const copy = other.add('account', new Account())
    follower(other)
    await other.restore(pieces(Buffer.concat(parts), 7))
    expect(copy.local).toMatchObject({ balance: 5, history: [5] })
  })

  test('that are truncated or corrupt change nothing', async () => {
    const { group: local, account } = made()
    await account.deposit(5)
    const content = await contentOf(local.machine)
    const other = new ReplicatedMachine()
    const copy = other.add('account', new Account())
    follower(other)
    for (let length = 0; length < content.length; length++)
      await expect(other.restore(pieces(content.subarray(0, length)))).rejects.toThrow(ReplicatedDecodeError)
    await expect(other.restore(pieces(Buffer.concat([content, content])))).rejects.toThrow(
      ReplicatedDecodeError,
    )
    expect(copy.local.balance).toBe(0)
  })

  test('are restored atomically, even if an object rejects its part', async () => {
    class Picky {
      value = 0
      @replicated set(value: number): void {
        this.value = value
      }
      capture(): unknown[] {
        return [this.value]
      }
      restore([value]: readonly unknown[]): void {
        if (value === 13) throw new ReplicatedDecodeError('not 13')
        this.value = value as number
      }
    }
    const make = (): {
      machine: ReplicatedMachine
      account: Replicated<Account>
      picky: Replicated<Picky>
    } => {
      const machine = new ReplicatedMachine()
      return {
        machine,
        account: machine.add('account', new Account()),
        picky: machine.add('picky', new Picky()),
      }
    }
    const from = make()
    new LocalGroup(from.machine).open()
    await from.account.deposit(5)
    await from.picky.set(13)
    const to = make()
    follower(to.machine)
    await expect(to.machine.restore(pieces(await contentOf(from.machine)))).rejects.toThrow('not 13')
    expect([to.account.local.balance, to.picky.local.value]).toEqual([0, 0])
  })

  test('with objects that this node does not have are rejected', async () => {
    const { group: local } = made()
    const other = new ReplicatedMachine()
    other.add('another', new Account())
    follower(other)
    await expect(other.restore(pieces(await contentOf(local.machine)))).rejects.toThrow(
      /an object named account/,
    )
  })
})

describe('what cannot be replicated', () => {
  test('is rejected when it is added', () => {
    const machine = new ReplicatedMachine()
    machine.add('account', new Account())
    expect(() => machine.add('account', new Account())).toThrow(ReplicatedDefinitionError)
    expect(() => machine.add('empty', { field: 1 })).toThrow(/no replicated method/)
    expect(() => machine.add('hidden', defineReplicated({ run: () => 1 }, { run: {} }))).toThrow(
      /no fields to store in snapshots/,
    )
    const twice = { x: 0, a: () => 1, b: () => 2 }
    expect(() => machine.add('twice', defineReplicated(twice, { a: {}, b: { of: 'a' } }))).toThrow(
      /defines version 0 twice/,
    )
    follower(machine)
    expect(() => machine.add('late', new Account())).toThrow(/before the node is opened/)
  })
})

describe('decorators of experimentalDecorators', () => {
  /** The code that TypeScript emits with `experimentalDecorators`. */
  function decorate(decorator: ReplicatedDecorator, of: { readonly prototype: object }, name: string): void {
    const descriptor = Object.getOwnPropertyDescriptor(of.prototype, name)!
    decorator(of.prototype, name, descriptor)
  }

  test('mark methods as the standard ones do, including inherited ones', async () => {
    class Base {
      value = 0
      add(by: number): number {
        return (this.value += by)
      }
    }
    class Counter extends Base {
      addTwice(by: number): number {
        return this.add(2 * by)
      }
    }
    decorate(replicated, Base, 'add')
    decorate(replicated({ version: 1, of: 'add' }), Counter, 'addTwice')
    const machine = new ReplicatedMachine()
    const counter = machine.add('counter', new Counter())
    const local = new LocalGroup(machine).open()
    expect(await counter.add(5)).toBe(5)
    await machine.setCodeVersion(1)
    expect(await counter.add(5)).toBe(15)
    expect(local.log).toHaveLength(3)
  })

  test('are rejected on static methods', () => {
    class Wrong {
      value = 0
      static run(): void {}
    }
    expect(() => replicated(Wrong, 'run', {})).toThrow(ReplicatedDefinitionError)
  })
})

describe('state that a snapshot would lack', () => {
  class Hidden {
    visible = 1
    #value = 0
    @replicated add(by: number): number {
      return (this.#value += by)
    }
  }
  class Inherits extends Hidden {
    more = 2
  }
  class Compiled {
    visible = 1
    constructor() {
      _value.set(this, 0)
    }
    add(): void {}
  }
  const _value = new WeakMap<object, number>()
  class Stock extends Map<string, number> {
    visible = 1
    @replicated take(): void {}
  }
  class Holder {
    account = new Account()
    @replicated take(): void {}
  }

  test.each([
    ['a private field', () => new Hidden(), /#value would be missing from snapshots: .*capture and restore/],
    ['a private field of a class above', () => new Inherits(), /#value would be missing/],
    [
      'a private field of an older language level',
      () => defineReplicated(new Compiled(), { add: {} }),
      /compiled #private field would be missing/,
    ],
    ['the content of a Map', () => new Stock(), /the Map contents of the object would be missing/],
    [
      'a property with a symbol for a name',
      () => Object.assign(new Account(), { [Symbol('kept')]: 1 }),
      /Symbol\(kept\) would be missing/,
    ],
    ['an instance of a class', () => new Holder(), /an instance of Account cannot be replicated/],
  ])('is rejected when the object is added: %s', (_name, make, message) => {
    const machine = new ReplicatedMachine()
    const add = (): unknown => machine.add('object', make())
    expect(add).toThrow(ReplicatedDefinitionError)
    expect(add).toThrow(message)
  })

  test('excludes private methods, and functions in private fields', async () => {
    class Careful {
      value = 0
      readonly #double = (value: number): number => 2 * value
      @replicated add(by: number): number {
        return this.#added(this.#double(by))
      }
      #added(by: number): number {
        return (this.value += by)
      }
    }
    const machine = new ReplicatedMachine()
    const careful = machine.add('careful', new Careful())
    new LocalGroup(machine).open()
    expect(await careful.add(2)).toBe(4)
  })

  test('is rejected when it gets into a field later, instead of being altered', async () => {
    class Late {
      held: unknown = null
      @replicated hold(): void {
        this.held = new Account()
      }
    }
    const machine = new ReplicatedMachine()
    const late = machine.add('late', new Late())
    new LocalGroup(machine).open()
    await late.hold()
    expect(() => machine.capture()).toThrow(UnsupportedValueError)
  })
})

describe('bytes', () => {
  test('values survive a round trip', () => {
    const values = [
      null,
      undefined,
      true,
      1,
      -1.5,
      2n ** 60n,
      'ø',
      Uint8Array.from([1, 2]),
      [1, [2]],
      { a: { b: 1 } },
    ]
    for (const value of values) expect(decodeValue(encodeValue(value))).toEqual(value)
    expect(decodeValue(encodeValue(new Map([['a', new Set([1])]])))).toEqual(new Map([['a', new Set([1])]]))
    expect(decodeValue(encodeValue(new Date(5)))).toEqual(new Date(5))
    expect(decodeValue(encodeValue(2n ** 70n))).toBe(2n ** 70n)
    expect(decodeValue(encodeValue(-0))).toBe(-0)
  })

  test('a value that would not survive a round trip is rejected before it is sent', () => {
    const loop: unknown[] = []
    loop.push(loop)
    for (const value of [() => 1, Symbol('s'), new Account(), new Date(Number.NaN), '\ud800', loop])
      expect(() => encodeValue(value)).toThrow(UnsupportedValueError)
  })

  test('a false length allocates no memory', () => {
    for (const head of [
      [0xdd, 255, 255, 255, 255],
      [0xdf, 255, 255, 255, 255],
      [0xc6, 255, 255, 255, 255],
    ])
      expect(() => decodeValue(Uint8Array.from(head))).toThrow(ReplicatedDecodeError)
  })

  test('commands survive a round trip', () => {
    const commands: ReplicatedCommand[] = [
      { kind: 'call', method: 7, args: [1, 'a'] },
      { kind: 'version', version: 3 },
      { kind: 'open-session' },
      { kind: 'session-call', session: 5, sequence: 6, unansweredFrom: 4, method: 1, args: [] },
    ]
    for (const command of commands) expect(decodeCommand(encodeCommand(command))).toEqual(command)
  })

  test('random ones give decode errors, or values, and nothing else', async () => {
    const noise = await fc.sample(fc.uint8Array({ maxLength: 60 }), { seed: 1, numRuns: 2000 })
    for (const decode of [decodeValue, decodeCommand]) {
      const errors = thrownErrors<Uint8Array>(noise, decode)
      expect(errors.length).toBeGreaterThan(noise.length / 2)
      for (const error of errors) expect(error).toBeInstanceOf(ReplicatedDecodeError)
    }
  })
})
