declare const brand: unique symbol

/** A nominal type for values that have been validated by their constructor function, and need no further checks. */
export type Brand<T, Name extends string> = T & { readonly [brand]: Name }
