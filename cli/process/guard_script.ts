/**
 * The shell script that starts a program and acts as its guard. Both are in one process group, which the guard kills
 * with `kill 0` (its own group). It therefore needs no process id and cannot hit another process after ids are reused.
 *
 * The guard reads lines from proa on descriptor 3. Each line gives the time that the group may still run, as a list of
 * seconds to sleep in sequence. The first line starts the program. `end` stops the guard and leaves the group running.
 * End of file means that proa is gone: the group is killed, or the program never starts.
 *
 * Everything through which the environment can affect a shell (variables, exported functions, a different `sleep`, the
 * decimal separator) is set before use, and only in subshells, so the program's environment is unchanged. The guard is
 * orphaned before the program starts, so that the program has no child that it did not start.
 */
export const guardScript = `${guard("kill -s KILL 0")}
exec 3<&-
exec "$@"
`;

/**
 * Defines `family`, which adds the program's processes to `$found`. At a terminal they have no process group of their
 * own. They are the program ($1), its descendants, and on Linux the orphans that have the marker ($2) in their
 * environment. On Linux, a process that has started another session is left alone, as daemons and other guards are.
 * $3 is the id of proa.
 */
const family = `
unset -f cat grep kill ps sed
PATH=/usr/bin:/bin\${PATH:+:$PATH} LC_ALL=C
export PATH LC_ALL
program=$1 marker=$2 found=" $1 "
session=$(sed -E 's/.*\\) . [0-9]+ [0-9]+ ([0-9]+) .*/\\1/' "/proc/$3/stat")
family() {
  if [ "$session" ]; then
    table=$(cat /proc/[0-9]*/stat | sed -nE "s/^([0-9]+) .*\\) . ([0-9]+) [0-9]+ ($session|$program) .*/\\1:\\2/p")
    files=
    for row in $table; do files="$files /proc/\${row%:*}/environ"; done
    for id in $(grep -lF "$marker" /dev/null $files | sed 's/[^0-9]//g'); do table="$table $id:$program"; done
  else
    table=$(ps -A -o pid= -o ppid= | sed -E 's/^ *([0-9]+) +/\\1:/')
  fi
  known=
  while [ "$known" != "$found" ]; do
    known=$found
    for row in $table; do
      case $found in
        *" \${row%:*} "*) ;;
        *" \${row#*:} "*) found="$found\${row%:*} " ;;
      esac
    done
  done
}
`;

/**
 * The guard of a program that shares proa's process group. It runs in a session of its own, which Ctrl-Z does not stop,
 * and exits with 0 once it is in place. It stops all processes before it kills them, so that none forks unnoticed. The
 * rounds are limited, because the processes of another user cannot be stopped.
 */
export const terminalGuardScript = `${family}
kill_family() {
  for round in 1 2 3 4 5 6 7 8; do
    stopped=$found
    kill -s STOP $stopped
    family
    [ "$stopped" != "$found" ] || break
  done
  kill -s KILL $found
  kill -s KILL 0
}
${guard("kill_family")}`;

/** Sends the signal $4 to the processes that {@link terminalGuardScript} would kill. */
export const signalFamilyScript = `${family}
family
kill -s "$4" $found
`;

/** Starts the program when a line arrives on descriptor 3, so that it never runs without its guard. */
export const gateScript = `
(unset -f read; read -r line <&3) || exit 125
exec 3<&-
exec "$@"
`;

/** Starts the guard in the background. `kill` is the command that ends both the program and the guard. */
function guard(kill: string): string {
  return `
(
  trap '' HUP INT QUIT TERM USR1 USR2 PIPE
  unset -f echo kill read sleep
  PATH=/usr/bin:/bin\${PATH:+:$PATH} LC_ALL=C
  export PATH LC_ALL
  sleep 0 || exit
  read -r times <&3 || exit
  exec </dev/null >/dev/null 2>&1
  {
    turn=0
    while [ "$times" != end ]; do
      turn=$((turn + 1))
      echo begun $turn || break
      (
        exec 3<&-
        for time in $times; do
          echo sleeps $turn || exit
          # A sleep that knows whole seconds only refuses others; one that was killed counts as over.
          sleep "$time" || [ $? -ge 126 ] || case $time in 0.*) sleep 1 ;; *) sleep "\${time%.*}" ;; esac
        done
        echo over $turn
      ) &
      read -r times <&3 || times=
      [ "$times" ] || break
    done
    [ "$times" = end ] || ${kill}
    echo end
  } | {
    exec 3<&-
    while read -r event number; do
      case $event in
        begun) newest=$number ;;
        over) [ "$number" != "$newest" ] || ${kill} ;;
        end) exit ;;
      esac
    done
    ${kill}
  } &
) || exit 125`;
}
