/** Must match package.json. */
export const BUILD_VERSION = '0.10.0'
