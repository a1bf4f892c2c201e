package recipes

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestCeleryBeat recognizes the machine that runs beat by the arguments of its tasks.
func TestCeleryBeat(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "celery")
	s := newStage(t)
	path, _ := exec.LookPath("celery")
	s.setup += "PATH=" + filepath.Dir(path) + ":$PATH\n" // the python3 there has the module celery
	for _, machine := range []string{"first", "second"} {
		s.write(machine+"/app.py", fmt.Sprintf(`
from celery import Celery
app = Celery(broker='filesystem://')
app.conf.broker_transport_options = {'data_folder_in': '../tasks', 'data_folder_out': '../tasks'}
app.conf.beat_schedule = {'tick': {'task': 'tick', 'schedule': 0.1, 'args': ['%s']}}
`, machine))
	}
	s.run("mkdir tasks")
	s.takeOver(s.open("Celery beat").commands[0], func(machine string) bool {
		files, _ := filepath.Glob(s.dir + "/tasks/*.msg")
		return slices.ContainsFunc(files, func(name string) bool {
			text, err := os.ReadFile(name)
			return err == nil && strings.Contains(string(text), "['"+machine+"']")
		})
	})
}

// TestLaravel runs the worker of Laravel without an application.
func TestLaravel(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "php")
	if err := exec.Command("php", "-r", "require 'Illuminate/autoload.php';").Run(); err != nil {
		need.Skip(t, "Debian's php-laravel-framework is missing: "+err.Error())
	}
	s := newStage(t)
	for _, machine := range []string{"first", "second"} {
		s.write(machine+"/artisan", `<?php
require 'Illuminate/autoload.php';
$container = new Illuminate\Container\Container;
$artisan = new Illuminate\Console\Application($container, new Illuminate\Events\Dispatcher($container), '');
$artisan->add(new Illuminate\Console\Scheduling\ScheduleWorkCommand);
$artisan->run();
`)
	}
	s.takeOver(s.open("Laravel's scheduler").commands[0], func(machine string) bool {
		return strings.Contains(s.read(machine+"/log")(), "Schedule worker started successfully")
	})
}

// takeOver runs a command of the page in the directories first and second, which
// represent two machines. Its program must run only on the first, and on the second
// when the first stops. runs reports whether the program has run on a machine. The
// output is in the file log of each directory.
func (s *stage) takeOver(line string, runs func(machine string) bool) {
	s.t.Helper()
	await := func(machine string) {
		s.t.Helper()
		testbed.Eventually(s.t, limit, "the program runs on the "+machine+" machine", func() (bool, string) {
			return runs(machine), s.read(machine + "/log")()
		})
	}
	stop := s.start("env -C first " + line + " >first/log 2>&1")
	await("first")
	s.start("env -C second " + line + " >second/log 2>&1")
	s.until("waiting", func() string { return s.run("doozer locks") })
	if runs("second") {
		s.t.Error("the program runs on both machines")
	}
	stop()
	await("second")
}
