import { expect, test } from '@jest/globals'
import type { Command } from 'commander'
import { createProgram } from '../src/command-line.js'

const program = createProgram()

function helpOf(command: Command): string {
  return command
    .configureOutput({ getOutHelpWidth: () => 80, getOutHasColors: () => false })
    .helpInformation()
}

const lines = helpOf(program).trimEnd().split('\n')

test('sluice --help fits in 60 lines of 80 columns', () => {
  expect(lines.length).toBeLessThanOrEqual(60)
  expect(lines.filter((line) => line.length > 80)).toEqual([])
})

test('sluice --help lists every command in a group, on one line', () => {
  const list = lines.slice(lines.findIndex((line) => line.startsWith('Commands')))
  expect(list.filter((line) => /^\S/.test(line))).toEqual([
    'Commands to run Sluice:',
    'Commands for messages and jobs:',
    'Commands to inspect a cluster:',
    'Commands to operate a cluster:',
    'Commands for help and completion:',
  ])
  const firstWords = list.filter((line) => line.startsWith(' ')).map((line) => line.trim().split(' ')[0])
  const visible = program.createHelp().visibleCommands(program)
  expect(firstWords).toEqual(visible.map((command) => command.name()))
})

test.each(['stop', 'status', 'verify', 'health', 'doctor'])(
  'the help of sluice %s has its exit codes',
  (name) => {
    const command = program.commands.find((one) => one.name() === name)!
    expect(helpOf(command)).toMatch(/exits\s+with\s+1\s+if/)
  },
)
