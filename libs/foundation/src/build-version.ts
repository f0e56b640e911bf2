/** The version of this build, as in package.json. Errors about a version mismatch include it. */
export const BUILD_VERSION = '0.5.0'
