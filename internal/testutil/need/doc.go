// Package need selects the tests that run. DOOZER_TEST_TIER names the tier, and each
// tier includes the lower ones:
//
//	1  the default. Tests need only Go, and take a few minutes in total.
//	2  adds real processes and other programs. A missing program is a failure.
//	3  adds random seeds, exhaustive loops and whatever else takes long.
//
// A test of a higher tier begins with Tier or Program.
package need
