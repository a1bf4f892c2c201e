package clients_test

import (
	"flag"
	"slices"
	"strings"
)

var onlyClients = flag.String("client", "", "run the scenarios only with these drivers, separated by commas")

// driver describes a program that makes the calls of one client. doc.go has its protocol.
type driver struct {
	name string
	// command runs in this directory. The programs that the tests build come first in its
	// PATH.
	command []string
	// features are the words that scenarios can require with "needs":
	//
	//	http    the client uses the HTTP API
	//	cancel  the driver has the verb cancel
	//	loop    heartbeats share an event loop with the program; the driver has the verb block
	//	follow  the driver has the verbs follow-service, follow-leader and stop-watch
	//	fork    the driver has the verbs fork and end-child
	features []string
}

var drivers = []driver{
	{"go", []string{"godriver"}, []string{"cancel", "follow"}},
	{"js", []string{"node", "driver.js"}, []string{"http", "cancel", "loop", "follow"}},
	{"python", []string{interpreter, "python/blocking.py"}, []string{"http", "fork", "follow"}},
	{"asyncio", []string{interpreter, "python/asynchronous.py"}, []string{"http", "cancel", "follow"}},
	{"gevent", []string{interpreter, "python/green.py"}, []string{"http", "cancel", "loop", "fork", "follow"}},
}

// usualGroups limits two drivers to some files of scenarios, unless -client names them.
// They share their code for requests with the driver python, which runs all files.
var usualGroups = map[string][]string{
	"asyncio": {"bursts", "elections", "files", "locks", "services", "watches"},
	"gevent":  {"bursts", "forks", "locks", "tls"},
}

// commandDriver acquires locks with "doozer lock". It runs only in scenarios that name it.
var commandDriver = driver{name: "command", command: []string{"godriver", "-command"}}

// selectedDrivers returns the drivers that -client selects.
func selectedDrivers() []driver {
	return slices.DeleteFunc(slices.Clone(drivers), func(d driver) bool {
		return *onlyClients != "" && !slices.Contains(strings.Split(*onlyClients, ","), d.name)
	})
}

// runs reports whether the driver runs the scenarios of a file.
func (d driver) runs(group string) bool {
	groups, limited := usualGroups[d.name]
	return !limited || *onlyClients != "" || slices.Contains(groups, group)
}

// has reports whether the driver has all the features.
func (d driver) has(features ...string) bool {
	return !slices.ContainsFunc(features, func(f string) bool { return !slices.Contains(d.features, f) })
}
