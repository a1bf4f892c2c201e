// Package life (internal to doozer) runs one cluster for weeks, as a small company would, and
// asks what an operator would ask at the end.
//
// Other tests hit a young cluster hard, one feature at a time. This one is gentle, has
// everything at once, and lasts long enough for the second scrub and the thirtieth reboot.
// It is here and not in test/ because its people use the commands of doozer.
//
//	make life DAYS=14 SEED=1 NODES=5    two weeks in simulated time
//	make life-real FOR=2h               real processes, in real time and with packet loss
//
// Both write their record, their logs and a picture to OUT. The seed selects the events
// and the work. Goroutines run in any order, so a second run differs in its details.
// Ctrl-C ends a simulated run after its current phase, with all verdicts.
//
// # The company
//
//	people_test.go     people change, apply and revert settings; a CI job deploys
//	counter_test.go    a busy counter, which also measures the pauses of writes
//	servers_test.go    a lock and a leader for ever, cron jobs and a queue
//	visitors_test.go   programs and services that start, exit and die
//	readers_test.go    watchers and local readers, over gRPC and HTTP
//	etcd_test.go       a program for etcd, with a lease
//	archive_test.go    the archiver
//	shift_test.go      when the second server and the program for etcd run
//
// # Phases
//
// A run is a sequence of phases. In an event (events_test.go), something fails, or the
// operator follows a page of the manual. The time between events is quiet.
//
// # Verdicts
//
//	at once            no lock or lease is lost; each job runs once; a local read is no
//	                   older than it says; each command succeeds; no write takes over 5 s; a
//	                   call fails only if it is bound to a node that an event harms
//	every hour         the history has each acknowledged write, each watcher has delivered
//	                   the history, and the files are its result (book_test.go)
//	after each phase   exactly the alerts that the event needs have fired, and they have
//	                   ended (alerts_test.go); a quiet phase has no warning and no failed call
//	at the end         nothing has grown (growth_test.go); the settings of the first day
//	                   come back; the archive restores random moments
//
// The checkers keep only the last hours, since their memory counts in the verdict on growth.
// The canaries in test/canary/testdata/life show that the verdicts can fail.
//
// # Months and years
//
// Even idle nodes take too long to simulate a year second by second. So TestVolume keeps the
// changes and omits the time between them, and the TestDates functions do the opposite. They
// run three nodes for some seconds around each date, and skip the rest in one of two ways:
//
//	-run TestDates    the nodes are switched off, and start again
//	-run TestLeaps    the clock leaps while they run, as if all machines had been suspended
//
// After a leap, each timer that is due fires once. So a year of leaps shows what depends on the
// date, on the age of a process or on a daily routine. It doesn't show what a year of heartbeats
// would accumulate, and no session survives a leap. All clocks agree, and no alert is evaluated.
package life
