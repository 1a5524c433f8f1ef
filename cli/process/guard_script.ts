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
export const guardScript = `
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
    [ "$times" = end ] || kill -s KILL 0
    echo end
  } | {
    exec 3<&-
    while read -r event number; do
      case $event in
        begun) newest=$number ;;
        over) [ "$number" != "$newest" ] || kill -s KILL 0 ;;
        end) exit ;;
      esac
    done
    kill -s KILL 0
  } &
) || exit 125
exec 3<&-
exec "$@"
`;
