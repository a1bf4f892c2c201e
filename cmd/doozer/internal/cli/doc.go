// Package cli contains what all verbs of doozer share. Env is the environment of
// one invocation with its global flags, and Verb describes a verb. The package also
// formats output and tables, and turns errors into exit statuses. The only verb
// that it implements is help.
//
// Only the goroutine that runs the verb uses Env. Env.UntilUnread starts a
// goroutine, which stops when the returned cancel function is called.
package cli
