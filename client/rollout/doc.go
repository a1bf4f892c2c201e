// Package rollout (internal to doozer) reports which instance of "doozer exec" runs with
// which settings, and why a change has stopped.
//
// Instances take turns under a lock. The package adds two records to the files that they have
// anyway, so an instance needs no further right:
//
//   - Each instance publishes a [Report] as the note of a session. [Read] compares the reports with
//     the stored settings.
//   - The holder of the lock leaves a [Memo] in it, from which an instance that starts learns which
//     settings have worked last.
//
// Neither record has the value of a variable. They name settings by a rev at which the history has
// them.
//
// Any client with sessions can read or forge a report. That can mislead a reader, but changes no
// program's variables.
package rollout
