import { mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { describe, expect, test } from '@jest/globals'
import { ConfigError, EnvReader } from '@sluice/service'

describe('settings', () => {
  test('are read, with fallbacks for what is absent or empty', () => {
    const reader = new EnvReader({
      A: 'x',
      B: '5',
      C: ' ',
      D: 'debug',
      F: 'h:1, [::1]:2',
    })
    expect(reader.string('A')).toBe('x')
    expect(reader.string('C', { fallback: 'y' })).toBe('y')
    expect(reader.integer('B', { min: 1, max: 9 })).toBe(5)
    expect(reader.integer('Z', { min: 1, max: 9, fallback: 3 })).toBe(3)
    expect(reader.choice('D', ['info', 'debug'], 'info')).toBe('debug')
    expect(reader.addresses('F')).toEqual([
      { host: 'h', port: 1 },
      { host: '[::1]', port: 2 },
    ])
    expect(() => reader.finish()).not.toThrow()
  })

  test('are understood in capital letters and in characters of full width', () => {
    const reader = new EnvReader({ A: 'DEBUG', B: '８０８０', C: 'Ｄｅｂｕｇ' })
    expect(reader.choice('A', ['info', 'debug'], 'info')).toBe('debug')
    expect(reader.choice('C', ['info', 'debug'], 'info')).toBe('debug')
    expect(reader.integer('B', { min: 1, max: 9999 })).toBe(8080)
    expect(() => reader.finish()).not.toThrow()
  })

  test('that are paths begin at the home folder where they say so, and are absolute', () => {
    const paths = {
      A: '~/data',
      B: '~',
      C: '$HOME/a b',
      D: '${HOME}/x',
      E: './x',
      F: '/~/x',
      G: '~x/y',
      H: '$HOMES',
    }
    const reader = new EnvReader(paths)
    expect(Object.keys(paths).map((name) => reader.path(name))).toEqual([
      join(homedir(), 'data'),
      homedir(),
      join(homedir(), 'a b'),
      join(homedir(), 'x'),
      resolve('x'),
      '/~/x',
      resolve('~x/y'),
      resolve('$HOMES'),
    ])
    expect(reader.path('Z', { fallback: 'y' })).toBe(resolve('y'))
  })

  test('that name a folder which an earlier version called ~ still name that folder', () => {
    const before = process.cwd()
    const directory = realpathSync(mkdtempSync(join(tmpdir(), 'sluice-home-')))
    try {
      process.chdir(directory)
      mkdirSync('~/data', { recursive: true })
      const reader = new EnvReader({ A: '~/data', B: '~/other' })
      expect(reader.path('A')).toBe(join(directory, '~/data'))
      expect(reader.path('B')).toBe(join(homedir(), 'other'))
    } finally {
      process.chdir(before)
      rmSync(directory, { recursive: true })
    }
  })

  test('with mistakes are all reported together', () => {
    const reader = new EnvReader({ B: '10', C: '1.5', D: 'loud', F: 'h:99999' })
    reader.string('A')
    reader.integer('B', { min: 1, max: 9 })
    reader.integer('C', { min: 1, max: 9 })
    reader.choice('D', ['info'], 'info')
    reader.addresses('F')
    reader.reject('A and B exclude each other')
    let mistakes: readonly string[] = []
    try {
      reader.finish()
    } catch (error) {
      expect(error).toBeInstanceOf(ConfigError)
      ;({ mistakes } = error as ConfigError)
    }
    expect(mistakes).toEqual([
      'A is not set',
      'B must be an integer from 1 to 9, not "10"',
      'C must be an integer from 1 to 9, not "1.5"',
      'D must be one of info, not "loud"',
      'F: "h:99999" is not host:port',
      'A and B exclude each other',
    ])
  })
})

test('a port variable that Kubernetes defines for a Service counts as unset', () => {
  const reader = new EnvReader({ SLUICE_PORT: 'tcp://127.0.0.1:80', SLUICE_URL: 'tcp://127.0.0.1:80' })
  expect(reader.integer('SLUICE_PORT', { min: 1, max: 65_535, fallback: 8080 })).toBe(8080)
  expect(reader.string('SLUICE_URL')).toBe('tcp://127.0.0.1:80')
  expect(() => reader.finish()).not.toThrow()
})
