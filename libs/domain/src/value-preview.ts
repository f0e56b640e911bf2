const PREVIEW_BYTES_MAX = 256
const CHARACTER_BYTES_MAX = 4
const DECODER = new TextDecoder()

/** Decodes the start of a message value as UTF-8, without a character that the limit cuts off. */
export function previewOf(value: Uint8Array): string {
  let end = PREVIEW_BYTES_MAX
  while (end > PREVIEW_BYTES_MAX - CHARACTER_BYTES_MAX + 1 && continuesCharacter(value[end] ?? 0)) end--
  return DECODER.decode(value.subarray(0, end))
}

function continuesCharacter(byte: number): boolean {
  return (byte & 0xc0) === 0x80
}
