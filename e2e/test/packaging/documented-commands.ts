/** Commands that another file runs, each with the code in that file that does it. */
export const RUN_ELSEWHERE: readonly (readonly [command: RegExp, file: string, code: string])[] = [
  [/^npm ci\b/, '.ci/run', 'npm ci'],
  [/^npm pack\b/, 'e2e/test/packaging/packed-package.ts', "'npm', 'pack'"],
  [/^(npm install|cd)\b/, 'e2e/test/packaging/packed-package.ts', "'npm', 'install'"],
  [/^pnpm add\b/, 'e2e/test/packaging/installations.test.ts', "startsWith('pnpm add')"],
  [/^np(m|x sluice) start\b/, 'e2e/test/packaging/package.test.ts', "'sluice', 'start'"],
  [/^SLUICE_NTP_SERVERS=/, 'libs/service/test/clock-sync.test.ts', 'SLUICE_NTP_SERVERS:'],
  [/^curl -N\b/, 'e2e/test/simulated/api/streams.test.ts', '/consumer/stream?'],
  [/\bsluice key\b/, 'e2e/test/api/access-control.test.ts', "'key', 'create'"],
  [/\bSLUICE_KEY=/, 'e2e/test/api/access-control.test.ts', 'SLUICE_KEY:'],
  [/\bsluice\/bullmq\/register\b/, 'e2e/test/packaging/bullmq-register.test.ts', 'NODE_OPTIONS: PRELOAD'],
  [/^OTEL_/, 'e2e/test/operating/tracing.test.ts', 'OTEL_EXPORTER_OTLP_ENDPOINT:'],
  [
    /^SLUICE_CLUSTER_SECRET_FILE=/,
    'e2e/test/operating/cluster-secret.test.ts',
    'SLUICE_CLUSTER_SECRET_FILE:',
  ],
  [/^SLUICE_TLS_/, 'e2e/test/operating/tls.test.ts', 'SLUICE_TLS_CERT_FILE:'],
  [/--ca-file\b/, 'e2e/test/operating/tls.test.ts', "'--ca-file'"],
  [/^npx sluice recover plan\b/, 'e2e/test/faults/forced-recovery.test.ts', "['recover', 'plan'"],
  [/^npx sluice recover apply\b/, 'e2e/test/faults/forced-recovery.test.ts', "documented('recover apply'"],
  [/^sluice upgrade-postgres\b/, 'e2e/test/upgrade/upgraded-postgres.test.ts', "['upgrade-postgres']"],
  [/^python manage\.py sluice_worker\b/, 'e2e/test/python/django-example.test.ts', "'sluice_worker'"],
  [
    /^python -m sluice worker\b/,
    'clients/python/tests/recovery/test_worker_command.py',
    '"sluice", "worker"',
  ],
  [/^npx sluice relay\b/, 'e2e/src/drills/bank/running-bank.ts', "'relay', '--database-url'"],
  [/^export SLUICE_FORWARD_SECRETS=/, 'e2e/test/api/forward.test.ts', 'SLUICE_FORWARD_SECRETS:'],
  [/^npx sluice forward\b/, 'e2e/src/harness/forward-process.ts', "'forward', topic"],
  [/^sluice backup --url\b/, 'e2e/test/operating/online-backup.test.ts', "['backup', '--url'"],
  [/^sluice backup \//, 'e2e/test/operating/backup.test.ts', "documented('sluice backup /'"],
  [/^sluice restore\b/, 'e2e/test/operating/backup.test.ts', "documented('sluice restore /'"],
  [/^sluice run\b/, 'e2e/test/packaging/single-processes.test.ts', "'run', name, '--settings'"],
  [/^sluice start --address\b/, 'e2e/test/packaging/machines.test.ts', "documented('sluice start"],
  [/^sluice health --fault-tolerant\b/, 'e2e/test/packaging/machines.test.ts', "documented('sluice health"],
  [/^sluice broker remove \S+ --force/, 'e2e/test/packaging/machines.test.ts', "documented('sluice broker"],
  [
    /^sluice broker maintenance 1 --/,
    'e2e/test/packaging/machines.test.ts',
    'sluice broker maintenance 1 --',
  ],
  [/^sluice backup cluster-backup/, 'e2e/test/packaging/machines.test.ts', "documented('sluice backup"],
  [/^install --/, 'e2e/test/packaging/machines.test.ts', "documented('install --"],
  [/^useradd\b/, 'e2e/hosts/drill.sh', 'useradd --system sluice'],
  [/^sudo -u postgres createuser\b/, 'e2e/hosts/drill.sh', 'createuser sluice'],
  [
    /^sudo -u postgres createdb\b/,
    'e2e/hosts/drill.sh',
    'createdb --owner sluice --encoding UTF8 --locale C',
  ],
]

const NOT_RUN: readonly RegExp[] = [
  // They need Kubernetes or a Docker engine. docker-image.test.ts follows the procedures with stand-ins.
  /^(kubectl|helm|docker)\b/,
  // It is run by hand once for each release; tests read the archive that it writes.
  /^node scripts\/pack-build\.js\b/,
  // Whole test runs and measurements. documented-examples.test.ts checks their names and options.
  /^(npm (test|run)|\.ci\/run)\b/,
]

/** Whether a `ReaderSession` runs a documented command. */
export const isRunHere = (command: string): boolean =>
  ![...RUN_ELSEWHERE.map(([pattern]) => pattern), ...NOT_RUN].some((pattern) => pattern.test(command))
