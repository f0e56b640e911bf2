import { expect, test } from '@jest/globals'
import { instructionsIn, parsePerfMap } from '../../src/instructions/callgrind-profile.js'

const ROOT = 'file:///my%20checkout/'
const FRAMES = parsePerfMap(`
a0 40 JS:^get size file:///my%20checkout/libs/rpc/dist/frame.js:1:2
b0 40 JS:^write node:buffer:3:4
c0 40 JS:^ file:///my%20checkout/e2e/dist/simulation/network/link.js:5:6
d0 40 JS:^send /my checkout/node_modules/ws/lib/sender.js:7:8
`)

test("a function is charged for Node's functions, but not for the other functions that it calls", () => {
  const profile = `
fn=0x00a0'0x00c0
0 100
cfn=0x00d0'0x00a0
calls=1 0
0 7
0 20
fn=0x00b0'0x00a0'0x00c0
0 3
fn=0x00d0'0x00a0
0 7
`
  expect(instructionsIn(profile, FRAMES, ROOT)).toEqual({
    'libs/rpc/dist/frame.js get size': 123,
    'node_modules/ws/lib/sender.js send': 7,
  })
})

test('the simulator is not counted, even when the product calls it', () => {
  const profile = "fn=0x00c0'0x00a0\n0 50\nfn=0x00b0'0x00c0'0x00a0\n0 5\n"
  expect(instructionsIn(profile, FRAMES, ROOT)).toEqual({})
})
