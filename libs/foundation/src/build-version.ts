/** Must match package.json. */
export const BUILD_VERSION = '0.11.0'
