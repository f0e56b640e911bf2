# Runs the stages of a check. A failed stage does not end the run: `finish` lists it with the command that repeats it.

stage_times=()
failures=()
background_stages=()
outputs=$(mktemp -d)
# Jest's results and the CPU time of each test file, which stay until their stage runs again.
results_folder=$PWD/.sluice/results
results=()
# The folder with the commit's passed stages. It is set only in a resumable run.
records=''
# Further folders to remove at the end.
scratch=''
programs=''

# Makes the run record each passed stage for the current commit, and skip those that an earlier run has recorded.
make_resumable() {
  local parent=$PWD/.sluice/passed
  commit=$(git rev-parse HEAD)
  if ! is_tree_unchanged; then return; fi
  records=$parent/$commit
  mkdir -p "$records" && touch "$records"
  find "$parent" -mindepth 1 -maxdepth 1 -mtime +7 -exec rm -rf {} +
}

# Whether the tree has equalled the commit at every check. Undoing a change is not enough, because the build may contain it.
is_tree_unchanged() {
  local changes
  if [ -e "$outputs/changed" ]; then return 1; fi
  changes=$(git --no-optional-locks status --porcelain --untracked-files=normal) && [ -z "$changes" ] && [ "$(git rev-parse HEAD)" = "$commit" ] && return
  echo 'The tree has changed or has uncommitted changes, so this run records and skips no further stage.'
  touch "$outputs/changed"
  return 1
}

# Arguments: the stage's name. Returns true if an earlier run has recorded it, and then restores its test results.
skip_if_recorded() {
  if [ -z "$records" ] || ! is_tree_unchanged || [ ! -f "$records/$1.passed" ] || [ -n "${is_setup:-}" ]; then return 1; fi
  if [ -f "$records/$1.json" ]; then cp "$records/$1.json" "$results_folder/" || return; fi
  printf '\n== %s\npassed in an earlier run\n' "$1"
  stage_times+=("$(time_line - "$(<"$records/$1.passed")" "$1 (in an earlier run)")")
}

# Arguments: the name of a stage that has passed. The marker comes last, so that an interruption leaves no partial record.
record() {
  if [ -z "$records" ] || ! is_tree_unchanged || [ -n "${is_setup:-}" ]; then return; fi
  if [ -f "$results_folder/$1.json" ]; then cp "$results_folder/$1.json" "$records/" && sync "$records/$1.json" || return; fi
  cp "$outputs/$1.seconds" "$records/$1.passed"
}

# A signal ends the shell before it records its stage, because a command may react to that signal by exiting with 0.
exit_on_signals() {
  trap 'exit 129' HUP
  trap 'exit 130' INT
  trap 'exit 143' TERM
}

# Arguments: the stage's name and its command. It needs a subshell of its own, because `time` counts every child that ends.
run_measured() {
  local name=$1 status=0 TIMEFORMAT='%0R %0U %0S'
  shift
  exit_on_signals
  if [ -n "${niceness:-}" ]; then set -- nice -n "$niceness" "$@"; fi
  { time "$@" 2>&3 3>&- || status=$?; } 3>&2 2>"$outputs/$name.time"
  tail -n 1 "$outputs/$name.time" | awk '{ print $1, $2 + $3 }' >"$outputs/$name.seconds"
  if [ "$status" = 0 ]; then record "$name"; else return "$status"; fi
}

# Arguments: a stage's start, its wall and CPU time as one string, and its name.
time_line() {
  local wall cpu
  read -r wall cpu <<<"$2"
  printf '%6s %6s %6s  %s' "$1" "${wall:--}" "${cpu:--}" "$3"
}

# Arguments: the stage's name, its exit code, its start, its wall and CPU time, and its command.
note_result() {
  local name=$1 status=$2 command
  stage_times+=("$(time_line "$3" "$4" "$name")")
  shift 4
  if [ "$status" = 0 ]; then return; fi
  command=$(printf '%q ' "$@")
  # A function of these scripts cannot be run alone.
  if declare -F "$1" >/dev/null; then command=$invocation; fi
  failures+=("FAIL $name: exit code $status"$'\n'"  repeat with: ${command% }")
}

seconds_of() { cat "$outputs/$1.seconds" 2>/dev/null || true; }

# Arguments: the stage's unique name and its command. A function runs in this shell, so that it can set variables, and is
# never recorded. It must return its failures, because `set -e` does not apply to it.
stage() {
  local name=$1 started=$SECONDS status=0
  if skip_if_recorded "$name"; then return; fi
  shift
  printf '\n== %s\n' "$name"
  if declare -F "$1" >/dev/null; then
    "$@" || status=$?
    echo $((SECONDS - started)) >"$outputs/$name.seconds"
  else
    (run_measured "$name" "$@") || status=$?
  fi
  note_result "$name" "$status" "$started" "$(seconds_of "$name")" "$@"
}

# Runs a stage without which no later one can pass.
required_stage() {
  local count=${#failures[@]}
  stage "$@"
  if ((${#failures[@]} > count)); then finish; fi
}

# Arguments: a kind of stage, and its arguments. Later stages use what it installs or builds, so it is never skipped.
setup() {
  is_setup=true "$@"
}

# Runs a stage beside the following ones, until `await_stages` prints its output.
background_stage() {
  local name=$1 file=$outputs/$1
  if skip_if_recorded "$name"; then return; fi
  background_stages+=("$name")
  shift
  printf '%s\0' "$SECONDS" "$@" >"$file.command"
  run_measured "$name" "$@" >"$file.log" 2>&1 &
  echo $! >"$file.pid"
}

# Runs a stage on the CPU time that the others leave idle. Its result must not depend on real time. A long
# stage sets a lower `niceness`, so that it does not end the run alone on one core.
idle_stage() {
  niceness=${niceness:-19} background_stage "$@"
}

# Arguments: a kind of stage, the stage's name, and a command that runs Jest. Adds the file with its results to `results`.
test_stage() {
  local file=$results_folder/$2
  results+=("$file.json")
  mkdir -p "$results_folder"
  rm -f "$file".{json,cpu}
  SLUICE_TEST_CPU_FILE=$file.cpu "$@" --json --outputFile="$file.json"
}

# Waits for those of the named background stages that are running.
await_stages() {
  local name file status command
  for name in "$@"; do
    file=$outputs/$name status=0
    if [ ! -f "$file.pid" ]; then continue; fi
    printf '\n== %s\n' "$name"
    wait "$(<"$file.pid")" || status=$?
    rm "$file.pid"
    cat "$file.log"
    mapfile -d '' command <"$file.command"
    note_result "$name (in the background)" "$status" "${command[0]}" "$(seconds_of "$name")" "${command[@]:1}"
    # A failure that depends on timing may not repeat, and a long log is often cut to its end.
    if [ "$status" != 0 ] && [ -s "$file.log" ]; then failures+=("$(tail -n 15 "$file.log" | cut -c -600 | sed 's/^/  | /')"); fi
  done
}

# Prints the durations and the failures, runs the given command for the last lines, and exits.
finish() {
  await_stages "${background_stages[@]}"
  times >"$outputs/times"
  printf '\n== time of each stage, in seconds\n'
  printf '%s\n' "$(time_line start 'wall CPU' stage)" "${stage_times[@]}"
  printf '%s\n' "$(time_line 0 "$SECONDS $(awk -F '[ms ]+' 'NR == 2 { print int(60 * ($1 + $3) + $2 + $4) }' "$outputs/times")" 'this run')"
  local status=0
  if ((${#failures[@]} > 0)); then
    status=1
    printf '\n== failed stages\n'
    printf '%s\n' "${failures[@]}"
  fi
  if (($# > 0)); then "$@" || status=1; fi
  exit "$status"
}

invocation="$0${*:+ $*}"
exit_on_signals
trap 'wait; rm -rf "$outputs" "$scratch" "$programs"' EXIT
