# Installs the project's dependencies, and the outside programs that the tests run.

cache=$PWD/node_modules/.cache

# Each Debian package, with the programs of which any one makes it unnecessary, or with its folder if it is a library.
declare -A DEBIAN_PACKAGES=(
  [chromium-headless-shell]='chromium-headless-shell chromium chromium-browser google-chrome'
  [golang-github-shopify-sarama-dev]='/usr/share/gocode/src/github.com/Shopify/sarama'
  [golang-go]='go'
  [iproute2]='ip /usr/sbin/ip'
  [kcat]='kcat'
  [nginx-light]='nginx /usr/sbin/nginx'
  [pgbouncer]='pgbouncer /usr/sbin/pgbouncer'
  [postgresql-15]='/usr/lib/postgresql/15/bin/postgres'
  [procps]='pkill'
  [prometheus]='promtool'
  [python3]='python3'
  [python3-flask]='/usr/bin/flask'
  [redis-server]='redis-server'
  [systemd]='systemd-analyze'
)

install_dependencies() {
  if [ package-lock.json -nt node_modules/.package-lock.json ]; then npm ci --no-audit --no-fund; fi
}

# The chaos run and every Jest run share these programs and their code caches.
build_test_programs() {
  programs=$PWD/.sluice/tested/$$
  SLUICE_TEST_CLI=$(node -e "import('./scripts/jest/programs.js').then((module) => module.buildPrograms(process.argv[1])).then(console.log)" "$programs") &&
    export SLUICE_TEST_CLI
}

install_debian_packages() {
  local package missing=()
  for package in "$@"; do
    # shellcheck disable=SC2086
    command -v ${DEBIAN_PACKAGES[$package]} >/dev/null || [ -d "${DEBIAN_PACKAGES[$package]}" ] || missing+=("$package")
  done
  if ((${#missing[@]} == 0)); then return; fi
  apt-get update -qq &&
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
}

# Arguments: a conda-forge package, and the program that it installs into a folder of that name in the cache.
install_conda_package() {
  [ -x "$cache/$2/bin/$2" ] || micromamba create -y -q -p "$cache/$2" -c conda-forge "$1" >/dev/null
}

install_to_path() {
  if command -v "$2" >/dev/null; then return; fi
  export PATH="$PATH:$cache/$2/bin"
  install_conda_package "$1" "$2"
}

install_confluent_kafka() {
  export SLUICE_TEST_PYTHON=$cache/python/bin/python
  install_conda_package python-confluent-kafka=2.14 python
}

# The Python client is tested on the oldest Python that it supports, for which conda-forge lacks that confluent-kafka.
install_client_python() {
  local prefix=$cache/client-python packages=(
    python=3.10 django=5.2.9 gunicorn=23.0.0 hatchling=1.32.0 mypy=1.20.0 pip=26.2.1 psycopg=3.2.5 pytest=9.1.1 ruff=0.16.9
    asyncpg=0.31.0 fastapi-core=0.136.3 greenlet=3.5.1 httpx=0.28.1 opentelemetry-sdk=1.44.0 psycopg-pool=3.3.0 psycopg2=2.9.10
    pydantic=2.13.3 pytest-django=4.11.1 sentry-sdk=2.55.0 sqlalchemy=2.0.50 uvicorn=0.52.4
    freezegun=1.5.5 time-machine=3.2.0
  )
  python_programs=$prefix/bin
  export SLUICE_TEST_CLIENT_PYTHON=$python_programs/python
  if [ "$(cat "$prefix/requested" 2>/dev/null)" = "${packages[*]}" ]; then return; fi
  rm -rf "$prefix" && micromamba create -y -q -p "$prefix" -c conda-forge "${packages[@]}" >/dev/null &&
    echo "${packages[*]}" >"$prefix/requested"
}

install_benchmark_peers() {
  local prefix=$cache/benchmarks
  export PATH="$PATH:$prefix/bin" SLUICE_TEST_CELERY_PYTHON=$prefix/bin/python
  [ -x "$prefix/bin/celery" ] ||
    micromamba create -y -q -p "$prefix" -c conda-forge rabbitmq-server=4.2 redis-server=8 celery=5 redis-py python=3.12 >/dev/null
}

install_database_drivers() {
  node -e "import('./e2e/dist/harness/drivers/packages.js').then(({ installDrivers }) => installDrivers())"
}
