import * as fc from 'fast-check'
import type { Operation, Schema } from './api-document.js'
import { type CarefulValues, carefulValues } from './careful-values.js'
import type { Draw } from './draw.js'
import type { KnownThings } from './known-things.js'
import { valuesOf, wrongValuesOf } from './schema-values.js'

export type Fields = Readonly<Record<string, unknown>>

interface RequestFields {
  readonly path: Fields
  readonly query: Fields
  readonly body: Fields | undefined
}

export interface FieldMakerParts {
  readonly known: KnownThings
  /** The only ports that generated broker addresses may use. */
  readonly ownPorts: readonly number[]
}

/** The ids of the cluster's real brokers, used only for maintenance requests. */
const BROKER_IDS = [1, 2, '3']
/** The probability, by operation, that a request uses a random topic name instead of a known one. */
const NEW_NAME_SHARE: Readonly<Record<string, number>> = {
  createTopic: 0.9,
  registerProducer: 0.2,
  deleteTopic: 0.7,
  deregisterProducer: 0.6,
  deregisterConsumer: 0.6,
}
const FAMILIAR_SHARE = 0.92
const OPTIONAL_FIELD_SHARE = 0.06
const TOPIC_FIELDS = ['topic', 'topic_name', 'name']

/** Chooses a request's field values from the example, the schema, or existing resources. */
export class FieldMaker {
  readonly #known: KnownThings
  readonly #careful: Readonly<Record<string, CarefulValues>>

  constructor({ known, ownPorts }: FieldMakerParts) {
    this.#known = known
    this.#careful = carefulValues(ownPorts)
  }

  /** @param options.isSpoilt makes one field invalid, missing or unknown */
  make(operation: Operation, draw: Draw, { isSpoilt }: { readonly isSpoilt: boolean }): RequestFields {
    const familiar = this.#familiar(operation, draw)
    const content = operation.requestBody?.content['application/json']
    const places = [
      parametersOf(operation, 'path'),
      parametersOf(operation, 'query'),
      ...(content === undefined
        ? []
        : [{ schema: anyOf(content.schema, draw), example: content.example ?? {} }]),
    ].map((place) => ({ ...place, values: this.#valuesOf(place, familiar, draw) }))
    if (isSpoilt) {
      const place = draw.oneOf(places)
      place.values = this.#spoil(place, draw)
    }
    const [path, query, body] = places
    return { path: { ...path!.values }, query: query!.values, body: body?.values }
  }

  #familiar({ operationId, path }: Operation, draw: Draw): Fields {
    const fields = { ...this.#known.fields(path, draw) }
    if (operationId === 'setMaintenance') fields['broker_id'] = draw.oneOf(BROKER_IDS)
    if (draw.chance(NEW_NAME_SHARE[operationId] ?? 0)) {
      const name = `t${draw.of(fc.nat({ max: 999 }))}`
      for (const field of TOPIC_FIELDS) fields[field] = name
    }
    return fields
  }

  #valuesOf({ schema, example }: Place, familiar: Fields, draw: Draw): Fields {
    const base = draw.chance(0.9) ? example : {}
    const values: Record<string, unknown> = {}
    for (const [name, property] of Object.entries(schema.properties ?? {})) {
      const isNeeded = name in base || name === 'topic_name' || schema.required?.includes(name) === true
      if (!isNeeded && !draw.chance(OPTIONAL_FIELD_SHARE)) continue
      const careful = this.#careful[name]
      if (name in familiar && (careful !== undefined || draw.chance(FAMILIAR_SHARE)))
        values[name] = familiar[name]
      else if (careful !== undefined) values[name] = draw.oneOf(careful.right)
      else values[name] = name in base && draw.chance(0.7) ? base[name] : draw.of(valuesOf(property))
    }
    return values
  }

  #spoil({ schema, values }: Place & { readonly values: Fields }, draw: Draw): Fields {
    const names = Object.keys(schema.properties ?? {})
    if (names.length === 0 || draw.chance(0.1))
      return { ...values, [draw.oneOf(['colour', '__proto__', ''])]: 1 }
    const name = draw.oneOf(names)
    if (draw.chance(0.2))
      return Object.fromEntries(Object.entries(values).filter(([other]) => other !== name))
    const careful = this.#careful[name]
    return {
      ...values,
      [name]:
        careful === undefined ? draw.of(wrongValuesOf(schema.properties![name]!)) : draw.oneOf(careful.wrong),
    }
  }
}

export function exampleOf(operation: Operation, values: Fields): RequestFields {
  const fill = ({ schema, example = {} }: { readonly schema: Schema; readonly example?: Fields }): Fields => {
    const names = (schema.anyOf ?? [schema]).flatMap(({ properties = {} }) => Object.keys(properties))
    return Object.fromEntries(names.map((name) => [name, name in values ? values[name] : example[name]]))
  }
  const body = operation.requestBody?.content['application/json']
  return {
    path: fill(parametersOf(operation, 'path')),
    query: fill(parametersOf(operation, 'query')),
    body: body === undefined ? undefined : fill(body),
  }
}

interface Place {
  readonly schema: Schema
  readonly example: Fields
}

function parametersOf({ parameters }: Operation, place: 'path' | 'query'): Place {
  const here = parameters.filter((one) => one.in === place)
  return {
    schema: {
      properties: Object.fromEntries(here.map((one) => [one.name, one.schema])),
      required: here.filter((one) => one.required).map((one) => one.name),
    },
    example: Object.fromEntries(
      here.flatMap((one) => (one.example === undefined ? [] : [[one.name, one.example]])),
    ),
  }
}

function anyOf(schema: Schema, draw: Draw): Schema {
  return schema.anyOf === undefined ? schema : draw.oneOf(schema.anyOf)
}
