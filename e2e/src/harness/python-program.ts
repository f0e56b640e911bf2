/** The Python that runs the Python client. */
export const PYTHON =
  process.env['SLUICE_TEST_CLIENT_PYTHON'] ?? process.env['SLUICE_TEST_PYTHON'] ?? 'python3'
