// Package once runs a periodic function in only one of many programs.
//
// Every works like cron for a group of machines. All of them call it with the same
// name, and one of them calls fn once per period:
//
//	err := once.Every(ctx, s, "report", 24*time.Hour, func(ctx context.Context, t *once.Turn) error {
//		return sendReport(ctx)
//	})
//
// s is a session from session.Open(ctx, c), with a *client.Client c. A program needs
// only one.
//
// Run does the same for a schedule, such as a time of day:
//
//	nightly, err := once.At("02:30", berlin)
//	err = once.Run(ctx, s, "backup", once.Job{Schedule: nightly, Run: backup, Tries: 3, Log: log})
//
// List returns the last run of each job, and Now makes a program run a job
// immediately. Value is a cache that avoids stampedes. When an expensive value has
// expired, one caller computes it again, and the others get the old value in the
// meantime.
//
//	top, err := once.Value(ctx, s, "/cache/top10", time.Minute, makeTop10)
//
// # Failures
//
// The program that runs fn is the leader of an election (see package election). A
// run counts only when fn has returned while the program led. If the program dies
// or loses contact with the store earlier, another program becomes the leader and
// repeats the run. So each run takes place at least once, and never twice at the
// same time. Package lock describes what this guarantee means for a program that
// was paused. The same applies to Value.
//
// The clocks of the machines should agree. If the last run is recorded in the
// future, the next one is due as if it had just taken place. If the store's clock is ahead
// too, the program first waits up to one interval for its own clock to be set.
//
// # Access rights
//
// In a secured cluster, Run and Every need these flags of 'doozer access add':
//
//	--write /once/NAME --lock once/NAME
//
// # Files
//
// /once/<name> contains the last run, and what the next leader must know:
//
//	{"v":1,"due":..,"took_ms":..,"host":..,"error":..,"output":..,"began":..,"succeeded":..,"next":..}
//
// The file is not deleted automatically, so restarting all programs does not run fn
// again. Delete it when you no longer use the name.
package once
