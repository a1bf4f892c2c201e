package recipes

import (
	"fmt"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// celeryApp has a task that runs until the file "finish" exists.
const celeryApp = `import os, time
from celery import Celery

app = Celery(broker='filesystem://')
app.conf.broker_transport_options = {'data_folder_in': 'tasks', 'data_folder_out': 'tasks'}

def log(what):
    with open('tasks.log', 'a') as f:
        print(what, os.environ['DB_HOST'], file=f)

@app.task
def work():
    log('begins with')
    while not os.path.exists('finish'):
        time.sleep(0.05)
    log('ends with')
`

// A task of Celery outlasts a change. The next one gets the new variables.
func TestExecCelery(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "celery")
	s := newStage(t)
	s.write("bin/celery", "#!/bin/sh\nexec /usr/bin/python3 -m celery \"$@\"\n")
	s.write("app.py", celeryApp)
	s.run("mkdir tasks; doozer set /app/env/DB_HOST db1")
	s.start(fmt.Sprintf("doozer exec /app/env --grace %v -- celery -A app worker --concurrency 1", limit))
	const call = "celery -A app call app.work"
	s.run(call)
	s.until("begins with db1\n", s.read("tasks.log"))

	s.run("doozer set /app/env/DB_HOST db2")
	s.until("Warm shutdown", s.read("log1"))
	s.write("finish", "")
	s.until("begins with db1\nends with db1\n", s.read("tasks.log"))
	s.run(call)
	s.until("begins with db1\nends with db1\nbegins with db2\nends with db2\n", s.read("tasks.log"))
}
