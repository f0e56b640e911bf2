import { expect, test } from '@jest/globals'
import { ChatState } from '../src/chat-state.js'
import { requestSchema } from '../src/protocol.js'
import { validate } from '../src/session.js'

const id = 'a-request-id-of-a-test'
const SINHALA = 'ශ්\u200dරී'
const PERSIAN = 'علی\u200cرضا'
/** The legacy spelling of a Malayalam chillu ends with a joiner. */
const MALAYALAM = 'രാമന്\u200d'
const NAME_RULE = 'A name must be 1 to 20 letters, digits, dots, hyphens or underscores.'

function registration(username: string, password = 'a long password'): object {
  return { type: 'R', id, payload: { username, password } }
}

/** Registers the names in order, and returns those that were accepted. */
function register(state: ChatState, usernames: readonly string[]): readonly string[] {
  return usernames.filter((username, offset) => {
    const { outcome } = state.apply({ type: 'R', id: `id-${offset}`, username, passwordHash: '' }, offset, 0)
    return outcome.kind === 'done'
  })
}

test.each([SINHALA, PERSIAN, MALAYALAM])('the name %s is accepted with its joiner', (username) => {
  expect(validate(requestSchema, registration(username))).toMatchObject({ payload: { username } })
})

test.each([
  [registration('two words'), NAME_RULE],
  [registration('\u200d'), NAME_RULE],
  [registration('\u200cann'), NAME_RULE],
  [registration('a\u200d\u200dnn'), NAME_RULE],
  [registration('a\u200bnn'), NAME_RULE],
  [registration('ann', 'short'), 'A password must have at least 8 characters.'],
  [{ type: 'L', id, payload: { username: 'a'.repeat(101), password: '' } }, 'Incorrect name or password.'],
  [{ type: 'M', id, payload: { recipient: 'bob', message: ' ' } }, 'A message must not be empty.'],
  [{ type: 'M', id, payload: { recipient: 'bob' } }, 'The request\'s "message" is missing or invalid.'],
  [{ type: 'X', id }, 'The request\'s "type" is missing or invalid.'],
  [{ type: 'O', id, extra: 1 }, 'The request has an unknown field.'],
  [null, 'A request must be a JSON object.'],
])('%j is rejected with a sentence', (request, message) => {
  expect(() => validate(requestSchema, request)).toThrow(new Error(message))
})

test('names that differ only in joiners are the same name', () => {
  const state = new ChatState()
  const names = ['ann', 'a\u200dnn', 'Ann\u200c', SINHALA, 'ශ්රී', 'josé', 'jose\u200d\u0301']
  expect(register(state, names)).toEqual(['ann', SINHALA, 'josé'])
  expect(state.accountOf('ශ්රී')?.username).toBe(SINHALA)
  expect(state.usernames('ශ්\u200dර')).toEqual([SINHALA])
})

test('names that release 0.3.0 told apart by an invisible mark stay separate accounts', () => {
  const names = ['ann', 'ann\ufe0f', 'a\u034fnn']
  expect(register(new ChatState(), names)).toEqual(names)
})
