/**
 * The situations in which proa is compared with flock(1). Each is a bash script in an empty folder, in which `$W` runs
 * a program under the lock. docs/reference/jobs.md lists the differences by their titles, unless they are minor.
 *
 * A program signals with `echo >ready`, and waits with `read <go`; both are named pipes. The script reads `ready` on
 * descriptor 7. `./idle` signals and then sleeps; a shell could lose a SIGINT between the two. `state` prints whether
 * the lock is held. `terminal` runs its argument on a pseudo-terminal. `$SETTLE` takes and releases another lock,
 * which takes longer than a wrong reaction would.
 */

export interface Situation {
  readonly title: string;
  readonly script: string;
  /** The output under flock. */
  readonly flock: string;
  /** The output under proa, if it differs. */
  readonly proa?: string;
  /** Whether the difference is too minor for the comparison in the manual. */
  readonly isMinor?: true;
  /** Whether the situation is about holding a lock, and so does not apply to `proa run`. */
  readonly isLockOnly?: true;
  readonly needs?: "sudo" | "unshare";
}

const ignoredSignals = "grep SigIgn /proc/self/status | cut -f2";
const waitStatus = `perl -e 'system @ARGV; print "exit ", $? >> 8, " signal ", $? & 255'`;
/** A child that outlives the program, and that reports once the program has been reaped. */
const orphan = `sh -c 'while [ -d /proc/$0 ]; do sleep 0.01; done; echo >ready; read x <go; echo child ends' $$`;
/** Prints the state of the lock after the program has ended, and again after its child has ended. */
const holdsForChild = (start: string): string =>
  `cat >job <<'END'\n${start}\nEND\n$W sh job & read <&7; $SETTLE; state; echo >go; wait; $W true; state`;
const held = "held\nchild ends\nfree";

export const situations: readonly Situation[] = [
  { title: "Exit status", script: `$W sh -c 'exit 7'; echo $?`, flock: "7" },
  {
    title: "The program does not exist",
    script: `$W ./absent 2>said; echo $? $(wc -l <said)`,
    flock: "69 1",
    proa: "127 1",
    isMinor: true,
  },
  {
    title: "The program is not executable",
    script: `touch job; $W ./job 2>said; echo $?`,
    flock: "69",
    proa: "126",
    isMinor: true,
  },
  { title: "A script without `#!`", script: `echo 'echo "$1"' >job; chmod +x job; $W ./job ran`, flock: "ran" },
  {
    title: "`$?` after a signal has killed the program",
    script: `for s in TERM KILL SEGV PIPE 40; do { $W sh -c "kill -$s \\$\\$"; echo $?; } 2>/dev/null; done`,
    flock: "143\n137\n139\n141\n168",
  },
  {
    title: "`waitpid` after a signal has killed the program",
    script: `ulimit -c unlimited; for s in TERM ABRT 40; do ${waitStatus} $W sh -c "ulimit -c 0; kill -$s \\$\\$"; echo; done`,
    flock: "exit 143 signal 0\nexit 134 signal 0\nexit 168 signal 0",
    proa: "exit 0 signal 15\nexit 0 signal 6\nexit 0 signal 40",
    isMinor: true,
  },
  {
    title: "Arguments that are empty, look like options or are not UTF-8",
    script: `$W printf '%s|' '' --json $'\\xff' $'\\xfe' $'a=\\xe2\\x82' $'\\xef\\xbf\\xbd' $'\\xed\\xa0\\x80' | od -An -tx1 -w64`,
    flock: "7c 2d 2d 6a 73 6f 6e 7c ff 7c fe 7c 61 3d e2 82 7c ef bf bd 7c ed a0 80 7c",
  },
  {
    title: "Variables with any name or bytes, and exported functions",
    script: `step() { echo ran; }; export -f step; $W bash -c step
      env log.level=debug $'k\\xff=v\\xfe' IFS=x $W printenv log.level $'k\\xff' IFS | od -An -c -w64 | tr -s ' '`,
    flock: "ran\n d e b u g \\n v 376 \\n x \\n",
  },
  {
    title: "The environment of cron",
    script: `env -i PATH=/usr/bin:/bin PROA_ENDPOINTS=$PROA_ENDPOINTS $W env | cut -d= -f1 | grep -v ^PROA_LOCK_ | grep -v ^PORT`,
    flock: "PATH\nPROA_ENDPOINTS",
  },
  {
    title: "Working directory, umask and priority",
    script: `mkdir 'a b'; cd 'a b'; umask 027; base=$(nice); nice -n 3 $W sh -c 'basename "$PWD"; umask; echo $(($(nice) - $0))' $base`,
    flock: "a b\n0027\n3",
  },
  {
    title: "Resource limits",
    script: `ulimit -n 500; ulimit -Ss 4096; ulimit -St 900; [ "$(cat /proc/self/limits)" = "$($W cat /proc/self/limits)" ]; echo $?`,
    flock: "0",
  },
  {
    title: "A soft limit on open files below the hard limit",
    script: `ulimit -n 600; ulimit -Sn 300; $W sh -c 'ulimit -n'`,
    flock: "300",
    proa: "600",
  },
  {
    title: "Binary data through pipes",
    script: `head -c 1000000 /dev/urandom >data; cat data | $W cat | cmp - data; echo "\${PIPESTATUS[@]}"`,
    flock: "0 0 0",
  },
  { title: "The reader closes the pipe", script: `$W yes | head -1; echo "\${PIPESTATUS[0]}"`, flock: "y\n141" },
  {
    title: "Descriptors above 2, and `<(…)`",
    script: `$W bash -c 'echo a >&3; echo b >&9; echo c >&200; cat "$0"' <(echo d) 3>&1 9>&1 200>&1`,
    flock: "a\nb\nc\nd",
  },
  {
    title: "Descriptors that the caller did not open",
    script: `echo $(($($W ls /proc/self/fd | wc -l) - $(ls /proc/self/fd | wc -l)))`,
    flock: "1",
    proa: "0",
    isMinor: true,
  },
  {
    title: "Ignored signals",
    script: `$W ${ignoredSignals}; trap '' HUP INT USR2 TERM TSTP; $W ${ignoredSignals}`,
    flock: "0000000000000000\n0000000000084803",
  },
  {
    title: "An ignored SIGPIPE or SIGXFSZ",
    script: `trap '' PIPE XFSZ; $W ${ignoredSignals}`,
    flock: "0000000001001000",
    proa: "0000000000000000",
    isMinor: true,
  },
  {
    title: "SIGHUP under `nohup`",
    script: `set -m; nohup $W sh -c 'echo >ready; read x <go; echo done' & set +m
      read <&7; kill -HUP -$!; $SETTLE; echo >go; wait $!; echo $?`,
    flock: "done\n0",
  },
  {
    title: "Ctrl-C ends a loop in a script",
    script: `set -m; bash -c 'for i in 1 2; do echo $i; $W ./idle; done' & set +m
      read <&7; kill -INT -$!; wait $!; echo $?`,
    flock: "1\n130",
  },
  {
    title: "SIGTERM to the process group, as from `timeout` or systemd",
    script: `set -m; $W sh -c 'trap "echo cleans up; exit" TERM; echo >ready; read x <&8' 8<>go & set +m
      read <&7; kill -TERM -$!; wait`,
    flock: "cleans up",
  },
  {
    title: "SIGTERM to the command alone",
    script: `$W sh -c 'trap "echo cleans up; exit 3" TERM; echo >ready; read x <&8; echo runs on' 8<>go &
      read <&7; kill -TERM $!; wait $!; echo $?; echo 1<>go`,
    flock: "143\nruns on",
    proa: "cleans up\n3",
  },
  {
    title: "SIGUSR1 and similar signals to the command alone",
    script: `exec 8<>go 2>/dev/null; for s in USR1 USR2 ALRM ABRT; do
      $W sh -c "trap 'echo $s; exit' $s; echo >ready; read x <&8" & read <&7; kill -$s $!; wait $!; [ $? -lt 128 ] || echo >&8; done`,
    flock: "",
    proa: "USR1\nUSR2\nALRM\nABRT",
    isMinor: true,
  },
  {
    title: "SIGKILL to the command",
    script: `exec 8<>go 2>/dev/null; $W sh -c 'timeout 600 sh -c "echo >ready; read x <&8; echo runs on"; :' &
      read <&7; $SETTLE; kill -KILL $!; wait; case $W in flock*) echo >&8 ;; esac`,
    flock: "runs on",
    proa: "",
  },
  {
    title: "`kill 0` in the program, without a terminal",
    script: `exec 2>/dev/null; set -m; sh -c '$W sh -c "kill 0"; echo the caller runs on' & set +m; wait`,
    flock: "",
    proa: "the caller runs on",
    isMinor: true,
  },
  {
    title: "A background child outlives the program",
    script: holdsForChild(`${orphan} &`),
    flock: held,
    isLockOnly: true,
  },
  {
    title: "A grandchild in another process group, without variables",
    script: holdsForChild(`(env -i timeout 600 ${orphan} &)`),
    flock: held,
    isLockOnly: true,
  },
  {
    title: "A chain of processes that each fork and exit",
    script: `echo 'if [ $1 -gt 0 ]; then sh chain $(($1 - 1)) & else echo last; fi' >chain
      $W sh chain 200; $W echo next; terminal '$W sh chain 200; $W echo next'`,
    flock: "last\nnext\nlast\nnext",
    isLockOnly: true,
  },
  {
    title: "A child of a nested `proa run`",
    script: holdsForChild(`${orphan} &`).replace("$W sh job", () => "$W $PROA run --register nested -- sh job"),
    flock: held,
    isLockOnly: true,
  },
  {
    title: "The command returns while a child still runs",
    script: `cat >job <<'END'\n${orphan} &\nEND\n{ $W sh job; echo returns; } & read <&7; $SETTLE; echo >go; wait`,
    flock: "returns\nchild ends",
    proa: "child ends\nreturns",
    isLockOnly: true,
  },
  {
    title: "A daemon, started with `setsid`",
    script: `$W sh -c 'setsid sh -c "echo >ready; read x <go" &'; read <&7; state; echo >go`,
    flock: "held",
    proa: "free",
    isLockOnly: true,
  },
  {
    title: "The temporary folder does not exist",
    script: `TMPDIR=$PWD/absent $W echo ran`,
    flock: "ran",
  },
  {
    title: "A prompt on `/dev/tty`",
    script: `{ read <&7; echo secret; } | terminal '$W sh -c "echo >ready; read w </dev/tty; echo got \\$w" </dev/null'`,
    flock: "secret\ngot secret",
  },
  {
    title: "Ctrl-C at a terminal",
    script: `cat >job <<'END'\ntrap 'echo interrupted >>seen' INT; ./idle; $SETTLE\nEND
      { read <&7; printf '\\3'; read <go; } | terminal 'trap : INT; $W sh job; flock lock true; echo >go' >/dev/null; cat seen`,
    flock: "interrupted",
  },
  {
    title: "A background job of a script at a terminal",
    script: `terminal '$W grep SigIgn /proc/self/status & wait' | cut -f2`,
    flock: "0000000000000006",
  },
  {
    title: "The program changes the terminal's settings",
    script: `terminal '$W stty -echo; stty -a' | grep -ow -- '-\\?echo'`,
    flock: "-echo",
  },
  {
    title: "A grandchild without variables, at a terminal",
    script: holdsForChild(`(env -i ${orphan} &)`).replace("$W sh job &", () => `terminal '$W sh job; $W true' &`),
    flock: held,
    isLockOnly: true,
  },
  {
    title: "Output to `>(…)` at a terminal",
    script: `terminal '$W echo ran > >(cat >out; echo >ready); read <&7'; cat out`,
    flock: "ran",
  },
  {
    title: "The program runs under `sudo`",
    script: `chmod a+rwx . ready go; ${holdsForChild(`sudo -n -u nobody ${orphan} &`)}`,
    flock: held,
    isLockOnly: true,
    needs: "sudo",
  },
  {
    title: "The command runs under `sudo`",
    script: `sudo -n env PROA_ENDPOINTS=$PROA_ENDPOINTS HOME=$HOME $W sh -c 'id -u; exit 5'; echo $?`,
    flock: "0\n5",
    needs: "sudo",
  },
  {
    title: "As process 1: the exit status",
    script: `for p in --mount-proc ''; do unshare -pf $p $W sh -c 'kill $$'; echo $?; done`,
    flock: "143\n143",
    needs: "unshare",
  },
  {
    title: "As process 1: SIGTERM, as from `docker stop`",
    script: `unshare -pf --mount-proc $W sh -c 'trap "echo cleans up; exit" TERM; kill 1; $SETTLE; echo runs on' 2>/dev/null`,
    flock: "runs on",
    proa: "cleans up",
    isMinor: true,
    needs: "unshare",
  },
  {
    title: "As process 1: orphans that have exited",
    script: `unshare -pf --mount-proc $W sh -c 'id=$(cat go >/dev/null & echo $!); echo >go; $SETTLE; grep -cs "State:.Z" /proc/$id/status || echo 0'`,
    flock: "1",
    proa: "0",
    isMinor: true,
    needs: "unshare",
  },
];
