package failover

import (
	"fmt"
	"os"
	"slices"
	"syscall"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/drill/testbed"
)

// fault is one kind of fault.
type fault struct {
	name string
	what string // description for tables
	// doozer restricts the fault to doozer.
	doozer bool
	// wait is the number of replicas for which clients WAIT. Zero means that they
	// don't.
	wait int
	// mayStay permits the master to stay the same. Otherwise another host's Redis
	// must take over.
	mayStay bool
	// noMaster means that no server may accept writes until the fault ends. The group
	// has the setting failsafe=false.
	noMaster bool
	// lingers means that the old master may accept writes for a while. The fault lasts
	// until it has stopped.
	lingers bool
	// misleads means that clients may stay with the old master until the fault ends. They
	// still reach its Sentinel, which doesn't learn of the failover.
	misleads bool
	// tls makes Redis, the agents and the client that follows the master use TLS.
	tls bool
	// conf changes doozer's settings of the group.
	conf func(*failover.Conf)
	// keys means that the store has keys, and that the agents' key has minimal
	// permissions.
	keys bool
	// die makes an agent kill itself after it writes this state to the register,
	// once the trial has called arm.
	die failover.State
	// equip changes the programs of a host, before its agent starts.
	equip func(*host)
	// before runs before clients start. harm injects the fault, and heal ends it.
	before, harm, heal func(*trial)
	// alone requires the system to bring back the old master by itself. Otherwise
	// the trial helps Sentinel, which needs 10 s or more for that.
	alone bool
}

// settings returns doozer's settings of the group for the fault.
func (f fault) settings() failover.Conf {
	conf := failover.NewConf(hosts)
	conf.Failsafe = !f.noMaster
	if f.conf != nil {
		f.conf(&conf)
	}
	return conf
}

// needs returns the kind of group for the fault. One group can run all faults of a
// kind.
func (f fault) needs() string {
	return fmt.Sprintf("mortal agents: %v, keys: %v, TLS: %v, other programs: %v, conf: %s",
		f.die != "", f.keys, f.tls, f.equip != nil, f.settings().Encode())
}

// faults returns all kinds of faults in the order of a report.
func faults() []fault {
	all := []fault{
		{
			name: "kill-redis", what: "kill -9 of the master's Redis",
			harm: func(t *trial) { t.old.redis.Signal(syscall.SIGKILL) },
		},
		{
			name: "stop-redis", what: "SIGSTOP of the master's Redis, SIGCONT after the failover", alone: true,
			harm: func(t *trial) { t.old.redis.Signal(syscall.SIGSTOP) },
			heal: func(t *trial) { t.old.redis.Signal(syscall.SIGCONT) },
		},
		{
			name: "stop-redis-1s", what: "SIGSTOP of the master's Redis, hang_ms=1000", doozer: true,
			conf: func(conf *failover.Conf) { conf.HangMs = 1000 },
			harm: func(t *trial) { t.old.redis.Signal(syscall.SIGSTOP) },
			heal: func(t *trial) { t.old.redis.Signal(syscall.SIGCONT) },
		},
		{
			name: "stop-agent", what: "SIGSTOP of the master's agent, SIGCONT after the failover", doozer: true,
			harm: func(t *trial) { t.old.signalSidecar(syscall.SIGSTOP) },
			heal: func(t *trial) { t.old.signalSidecar(syscall.SIGCONT) },
		},
		{
			name: "kill-agent", what: "kill -9 of the master's agent", doozer: true,
			harm: func(t *trial) { t.old.killSidecar() },
		},
		{
			name: "stop-both", what: "SIGSTOP of the master's Redis and its guard, SIGCONT after the failover", alone: true,
			harm: func(t *trial) { t.old.signalSidecar(syscall.SIGSTOP); t.old.redis.Signal(syscall.SIGSTOP) },
			heal: func(t *trial) { t.old.redis.Signal(syscall.SIGCONT); t.old.signalSidecar(syscall.SIGCONT) },
		},
		{
			name: "kill-both", what: "kill -9 of the master's Redis and its guard",
			harm: func(t *trial) { t.old.killSidecar(); t.old.redis.Signal(syscall.SIGKILL) },
		},
		{
			name: "cut-master", what: "the master's host disconnected from all others until after the failover", alone: true,
			harm: func(t *trial) { t.isolate(t.old) },
			heal: func(t *trial) { t.net.heal() },
		},
		{
			name: "cut-replicas", what: "the master's host disconnected only from the replicas' hosts until after the failover",
			alone: true, misleads: true,
			harm: func(t *trial) { t.separate(t.old) },
			heal: func(t *trial) { t.net.heal() },
		},
		{
			name: "cut-store", what: "the master's host disconnected only from doozer until after the failover", doozer: true,
			harm: func(t *trial) { t.net.disconnect(t.old.name, t.store.hosts...) },
			heal: func(t *trial) { t.net.heal() },
		},
		{
			name: "no-majority", what: "doozer without a majority, until no server accepts writes, failsafe=false", doozer: true, noMaster: true,
			harm: func(t *trial) { t.store.stopMajority() },
			heal: func(t *trial) { t.store.regainMajority() },
		},
		{
			name: "empty-restart", what: "kill -9 of the master's Redis, restarted at once without data", alone: true, mayStay: true,
			harm: func(t *trial) { t.old.redis.Kill(); t.old.redis.Wipe(); t.old.redis.Run() },
		},
		{
			name: "stale-return", what: "kill -9 of the master's Redis, started after the failover with old data", alone: true,
			before: func(t *trial) { t.old.redis.Save() },
			harm:   func(t *trial) { t.old.redis.Signal(syscall.SIGKILL) },
			heal:   func(t *trial) { t.startAll() },
		},
		{
			name: "switch", what: "planned switch under load",
			harm: func(t *trial) { t.mustSwitch() },
		},
	}
	return slices.Concat(all, doubleFaults(), savingFaults(), dyingFaults(), waitFaults(), outageFaults(), apartFaults())
}

// faultNamed returns one of faults.
func faultNamed(name string) fault {
	all := faults()
	return all[slices.IndexFunc(all, func(f fault) bool { return f.name == name })]
}

// doubleFaults cut off the master's host while its agent fails, so that no agent can make
// the master reject writes.
func doubleFaults() []fault {
	hang := func(t *trial) { t.old.signalSidecar(syscall.SIGSTOP) }
	resume := func(t *trial) {
		t.net.heal()
		t.old.signalSidecar(syscall.SIGCONT)
	}
	all := []fault{
		{
			name: "cut-kill-agent", what: "kill -9 of its agent",
			harm: func(t *trial) { t.old.killSidecar() },
			heal: func(t *trial) { t.net.heal() },
		},
		{name: "cut-stop-agent", what: "SIGSTOP of its agent", harm: hang, heal: resume},
		{
			name: "cut-kill-grace", what: "SIGSTOP of its agent, then CLIENT KILL TYPE normal", heal: resume,
			harm: func(t *trial) {
				hang(t)
				t.old.redis.Do("CLIENT", "KILL", "TYPE", "normal")
			},
		},
	}
	for i, f := range all {
		all[i].doozer = true
		all[i].lingers = true
		all[i].what = "the master's host disconnected from all others, and " + f.what
		all[i].harm = func(t *trial) {
			t.isolate(t.old)
			f.harm(t)
		}
	}
	return all
}

// dyingFaults kill the agent that writes the register, at each state.
func dyingFaults() []fault {
	die := func(state failover.State, harm func(*trial)) fault {
		return fault{
			name: "die-" + string(state), doozer: true, die: state,
			what: "SIGKILL of the agent that writes " + string(state) + " to the register, during the failover of a killed Redis",
			harm: func(t *trial) { t.arm(); harm(t) },
		}
	}
	kill := func(t *trial) { t.old.redis.Signal(syscall.SIGKILL) }
	switching := die(failover.Switching, func(t *trial) { _ = t.change() }) // the switch may fail
	switching.what = "SIGKILL of the agent that writes switching to the register"
	return []fault{die(failover.Electing, kill), die(failover.Promoting, kill), die(failover.Running, kill), switching}
}

// waitFaults are faults for clients that rely on WAIT, in a group that never loses
// writes confirmed by one replica.
func waitFaults() []fault {
	var all []fault
	for _, f := range []fault{
		{name: "wait-kill-redis", what: "kill -9 of the master's Redis", harm: func(t *trial) { t.old.redis.Signal(syscall.SIGKILL) }},
		{
			name: "wait-stop-both", what: "SIGSTOP of the master's Redis and its guard",
			harm: func(t *trial) { t.old.signalSidecar(syscall.SIGSTOP); t.old.redis.Signal(syscall.SIGSTOP) },
			heal: func(t *trial) { t.old.redis.Signal(syscall.SIGCONT); t.old.signalSidecar(syscall.SIGCONT) },
		},
		{
			name: "wait-cut-master", what: "the master's host disconnected from all others",
			harm: func(t *trial) { t.isolate(t.old) },
			heal: func(t *trial) { t.net.heal() },
		},
		{
			name: "wait-cut-replicas", what: "the master's host disconnected only from the replicas' hosts", misleads: true,
			harm: func(t *trial) { t.separate(t.old) },
			heal: func(t *trial) { t.net.heal() },
		},
		{name: "wait-switch", what: "planned switch", harm: func(t *trial) { t.mustSwitch() }},
	} {
		f.what += ", clients that WAIT 1, sync 1"
		f.wait = 1
		f.conf = func(conf *failover.Conf) { conf.Sync = 1 }
		all = append(all, f)
	}
	return all
}

// arm makes the next agent that writes the state fault.die to the register kill
// itself.
func (t *trial) arm() {
	t.t.Helper()
	if err := os.WriteFile(t.system.(*agents).fuse, []byte(t.fault.die), 0o644); err != nil {
		t.t.Fatal(err)
	}
}

// mustSwitch retries a switch until it succeeds. It is rejected during a failover.
func (t *trial) mustSwitch() {
	t.t.Helper()
	testbed.Eventually(t.t, outcomeLimit, "the switch is done", func() (bool, string) {
		err := t.change()
		return err == nil, fmt.Sprint(err)
	})
}
