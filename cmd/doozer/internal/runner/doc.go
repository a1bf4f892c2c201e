// Package runner runs the commands that users pass to doozer. All subcommands use it, so
// signals, process groups, exit statuses and the environment of a command are the
// same everywhere.
//
// A guard, which is a second process of this program, starts the command in its own
// process group. If doozer is killed, the guard stops the command. If the command
// runs under a lock, the guard stops it before another client can acquire the lock,
// even if doozer is suspended or killed.
//
// Guard is doozer's side of that process, and guardProcess the other side. Over two pipes, doozer
// sends orders, and the guard sends reports.
//
// A command ends when its first process exits. After a signal, the guard also stops
// the command's other programs, except daemons: see programs.go. A server stops its own
// workers: see server.go. A command that doozer has stopped is never a success: see
// Exit.Status.
//
// While a command runs, both processes sleep until an event or a deadline: see
// guardProcess.isIdle. Their alarms also count a suspension of the machine.
//
// # Goroutines
//
// One goroutine reads the reports of the guard. It stops when the guard exits, and
// Guard.Close waits for that. In the guard process, the goroutine of guardProcess.run
// owns all state, starts processes and reaps them. One goroutine reads orders for it,
// and two copy the command's output if doozer needs its last lines. On Linux, each
// alarm has one too.
package runner
