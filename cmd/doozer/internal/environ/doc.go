// Package environ has the command exec, which gives a program the files of some directories as the
// variables of its environment, and the command rollout, which lists the instances of exec.
//
// Two goroutines share the work of exec, so that the program never waits for the store. A supervisor
// starts and stops the program, and reports how it fares. An updater follows the files, waits for
// this instance's turn, and then passes the new settings to the supervisor. Neither decides: a ladder
// and a policy do that without I/O, so that TestSearch can explore their states.
//
// Settings are proved once the program has run with them for long enough, or has passed its check.
// A turn is the time for which an instance holds the lock, and may restart its program.
//
// Five rules stop a bad value at the first instance:
//
//  1. A turn proves the settings: the program must run for --settle, or pass --check (check.go).
//  2. After a failure, the program gets its previous settings, and the instance keeps the lock. It
//     tries again after a write, but never after a time, which would interrupt a healthy program.
//     If the previous settings fail the check too, the program is left running, and the change gets
//     another try when they pass again.
//  3. A start tries the stored settings, so that a restart delivers a change in an emergency. If
//     they fail during a change, the program gets those that were proved last (start.go).
//  4. Each instance reports its state; see package rollout. It blames a change only once the
//     previous settings have passed again.
//  5. One directory names its lock. Several need --lock.
//
// No report, note or message has the value of a variable.
package environ
