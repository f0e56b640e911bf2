const POISON = 0xdb

/** Runs a synchronous function while uninitialised buffers are filled with poison, so that a byte it fails to write shows. */
export function withPoisonedMemory<Result>(run: () => Result): Result {
  const original = Object.getOwnPropertyDescriptors(Buffer)
  const poisoned = (sizeBytes: number): Buffer<ArrayBuffer> => Buffer.alloc(sizeBytes, POISON)
  Buffer.allocUnsafe = poisoned
  Buffer.allocUnsafeSlow = poisoned
  try {
    return run()
  } finally {
    Object.defineProperty(Buffer, 'allocUnsafe', original.allocUnsafe)
    Object.defineProperty(Buffer, 'allocUnsafeSlow', original.allocUnsafeSlow)
  }
}
