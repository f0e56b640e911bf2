import { BinaryReader, BinaryWriter, decodeJson, encodeJson } from './binary.js'

/** Encodes an infrequent RPC request to a partition's leader: the partition's Raft group id, followed by JSON. */
export function encodePartitionJson(groupId: number, value: unknown): Uint8Array {
  const json = encodeJson(value)
  return new BinaryWriter(4 + json.length).u32(groupId).raw(json).bytes
}

export function decodePartitionJson(bytes: Uint8Array): { readonly groupId: number; readonly json: unknown } {
  const reader = new BinaryReader(bytes)
  return { groupId: reader.u32(), json: decodeJson(reader.rest()) }
}
