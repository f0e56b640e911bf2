import { expect, test } from '@jest/globals'
import { Rotation } from '@sluice/foundation'

function rotationOf(...items: readonly string[]): Rotation<string> {
  const rotation = new Rotation<string>((item) => item[0])
  for (const item of items) rotation.push(item)
  return rotation
}

function drain(rotation: Rotation<string>): readonly (string | undefined)[] {
  return Array.from({ length: rotation.size }, () => rotation.shift())
}

test('keys take turns, and the items of a key keep their order', () => {
  const rotation = rotationOf('a1', 'a2', 'a3', 'b1', 'c1', 'b2')
  expect(drain(rotation)).toEqual(['a1', 'b1', 'c1', 'a2', 'b2', 'a3'])
  expect([rotation.size, rotation.first, rotation.shift()]).toEqual([0, undefined, undefined])
})

test('the first item stays first until it is removed, and its key then goes after those that arrived meanwhile', () => {
  const rotation = rotationOf('a1', 'a2')
  expect(rotation.first).toBe('a1')
  rotation.push('b1')
  expect(rotation.first).toBe('a1')
  expect(drain(rotation)).toEqual(['a1', 'b1', 'a2'])
})
