/**
 * Prints, as JSON, the defaults, ranges and choices that the code of a built checkout applies to its settings and flags:
 *
 *     node e2e/dist/checks/surface/print-enforced-values.js <built checkout>
 *
 * It is a program of its own, because it loads and patches that checkout's modules.
 */
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { EnvReader } from '@sluice/service'
import type { Command, Option } from 'commander'
import { type NamedValues, NO_DEFAULT, type Value } from './values.js'

/** The module and the function that read the settings of each program. */
const READERS = [
  ['broker', 'libs/broker/dist/config.js', 'readBrokerConfig'],
  ['write-manager', 'libs/write-manager/dist/config.js', 'readWriteManagerConfig'],
  ['read-manager', 'libs/read-manager/dist/config.js', 'readReadManagerConfig'],
  ['load-balancer', 'libs/load-balancer/dist/config.js', 'readLoadBalancerConfig'],
  ['sluice', 'apps/cli/dist/settings/settings.js', 'readSettings'],
  ['sluice', 'apps/cli/dist/settings/machine-request.js', 'readMachineRequest'],
  ['sluice', 'apps/cli/dist/settings/forward-settings.js', 'readForwardSettings'],
] as const

/** A flag that accepts this number has no bound. Above it, the range of a time would depend on the clock. */
const UNBOUNDED = 2 ** 40

const root = resolve(process.argv[2]!)
const load = <Module>(file: string): Promise<Module> =>
  import(pathToFileURL(join(root, file)).href) as Promise<Module>

const { createProgram } = await load<{ createProgram: () => Command }>('apps/cli/dist/command-line.js')
console.log(JSON.stringify([...flagValues(createProgram(), 'cli sluice'), ...(await settingValues())]))

async function settingValues(): Promise<NamedValues[]> {
  const { prototype } = (await load<{ EnvReader: typeof EnvReader }>('libs/service/dist/index.js')).EnvReader
  let found = new Map<string, readonly Value[]>()
  const watch = (method: keyof EnvReader, valuesOf: (...args: never[]) => readonly Value[]): void => {
    const original = prototype[method]
    prototype[method] = function (this: EnvReader, name: string, ...rest: never[]) {
      // The first reading has the fewest other settings.
      if ((found.get(name) ?? []).length === 0) found.set(name, valuesOf(...rest))
      return Reflect.apply(original, this, [name, ...rest]) as unknown
    } as never
  }
  // An empty fallback only tests whether a setting is present.
  watch('string', ({ fallback }: { fallback?: string } = {}) => defaultOf(fallback || undefined))
  // An object is an internal representation, so only its documented default is compared.
  watch('parse', (_: unknown, fallback: unknown) => (typeof fallback === 'object' ? [] : defaultOf(fallback)))
  watch('choice', (choices: string[], fallback: string) => [...choicesOf(choices), ...defaultOf(fallback)])
  watch('integer', ({ min, max, fallback }: { min: number; max: number; fallback?: number }) => [
    { aspect: 'minimum', kind: 'min', value: min },
    { aspect: 'maximum', kind: 'max', value: max },
    ...defaultOf(fallback),
  ])
  const values: NamedValues[] = []
  for (const [program, file, name] of READERS) {
    const read = (await load<Record<string, (env: object, flags: object) => unknown>>(file))[name]!
    found = new Map()
    succeeds(() => read({}, {}))
    // One setting can enable others.
    for (const given of found.keys()) succeeds(() => read({ [given]: 'invalid' }, {}))
    for (const [setting, its] of found) values.push([`setting ${setting} of ${program}`, its])
  }
  return values
}

function flagValues(command: Command, name: string): NamedValues[] {
  return [
    ...command.options.map((option): NamedValues => [
      `${name} ${option.long}`,
      [
        ...(option.defaultValue === undefined && !option.mandatory
          ? [NO_DEFAULT]
          : defaultOf(option.defaultValue)),
        ...choicesOf(option.argChoices),
        ...rangeOf(option),
      ],
    ]),
    ...command.commands.flatMap((inner) => flagValues(inner, `${name} ${inner.name()}`)),
  ]
}

/** Finds the integers or durations that a flag's parser accepts, by bisection. */
function rangeOf({ parseArg }: Option): Value[] {
  if (parseArg === undefined) return []
  return ['', 'ms'].flatMap((unit) => {
    const accepts = (n: number): boolean => succeeds(() => parseArg(`${n}${unit}`, undefined))
    const inside = [1, 100, 10_000, 1_000_000].find(accepts)
    if (inside === undefined) return []
    return (['min', 'max'] as const).flatMap((kind): Value[] => {
      let [accepted, rejected] = [inside, kind === 'min' ? -UNBOUNDED : UNBOUNDED]
      if (accepts(rejected)) return []
      while (Math.abs(rejected - accepted) > 1) {
        const middle = Math.trunc((accepted + rejected) / 2)
        if (accepts(middle)) accepted = middle
        else rejected = middle
      }
      return [{ aspect: `${kind}imum${unit === '' ? '' : ' duration'}`, kind, value: accepted }]
    })
  })
}

function defaultOf(value: unknown): Value[] {
  return value === undefined ? [] : [{ aspect: 'default', kind: 'default', value: JSON.stringify(value) }]
}

function choicesOf(choices: readonly string[] = []): Value[] {
  return choices.map((value) => ({ aspect: 'choices', kind: 'choice', value }))
}

function succeeds(action: () => unknown): boolean {
  try {
    action()
    return true
  } catch {
    return false
  }
}
