package deployment

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/poll"
)

const (
	// image is the Debian system that the script install creates.
	image = "/var/cache/doozer-test/debian"
	// hangTimeout limits a command or a shutdown. Only a hang exceeds it.
	hangTimeout = 5 * time.Minute
)

// host is a machine with systemd. Only the running test's goroutine uses it.
type host struct {
	name, ip string
	root     string   // its file system, as the test sees it
	cgroups  []string // directories that its systemd manages
	nspawn   *exec.Cmd
	off      chan struct{} // closed when nspawn has exited
}

// shell runs a script outside the hosts, and returns its output.
func shell(t *testing.T, script string, args ...string) string {
	t.Helper()
	out, err := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", script, args, err, out)
	}
	return string(out)
}

// startHosts boots hosts with the addresses 10.0.0.1, 10.0.0.2 and so on. The process must
// have its own namespaces.
func startHosts(t *testing.T, names ...string) []*host {
	shell(t, `mount -t tmpfs tmpfs /run
		ip link add name lan up type bridge
		ip address add 10.0.0.254/24 dev lan`)
	var hosts []*host
	for i, name := range names {
		hosts = append(hosts, newHost(t, name, i+1))
	}
	for _, h := range hosts {
		// Debian's installer writes these two lines. The others stand for DNS.
		table := "127.0.0.1 localhost\n127.0.1.1 " + h.name + "\n"
		for _, other := range hosts {
			if other != h {
				table += other.ip + " " + other.name + "\n"
			}
		}
		h.write(t, "/etc/hosts", table)
		h.boot(t)
	}
	return hosts
}

func newHost(t *testing.T, name string, number int) *host {
	dir := t.TempDir()
	h := &host{
		name:    name,
		ip:      fmt.Sprintf("10.0.0.%d", number),
		root:    filepath.Join(dir, "root"),
		cgroups: newCgroups(t),
	}
	shell(t, `cd "$1"
		mkdir -m 755 root upper work
		mount -t overlay -o "lowerdir=$2,upperdir=upper,workdir=work" overlay root`, dir, image)
	t.Cleanup(func() { h.remove(t) })
	shell(t, `ip netns add $1
		ip link add name $1 up master lan type veth peer name eth0 netns $1
		ip -n $1 link set lo up
		ip -n $1 address add $2/24 dev eth0`, name, h.ip)
	h.write(t, "/etc/hostname", name+"\n")
	h.write(t, "/etc/machine-id", fmt.Sprintf("%032d\n", number))
	return h
}

// newCgroups creates a cgroup below the test's own, in each hierarchy that systemd uses.
// In a shared cgroup, the hosts would stop each other's services.
func newCgroups(t *testing.T) (dirs []string) {
	// systemd-nspawn copies the name from one hierarchy to the other.
	name := "doozer-test-" + rand.Text()
	own := readFile(t, "/proc/self/cgroup")
	for mount, prefix := range map[string]string{".": "0::", "unified": "0::", "systemd": "name=systemd:"} {
		_, path, _ := strings.Cut(own, prefix)
		path, _, _ = strings.Cut(path, "\n")
		parent := filepath.Join("/sys/fs/cgroup", mount, path)
		if _, err := os.Stat(parent + "/cgroup.procs"); err != nil {
			continue
		}
		dir := filepath.Join(parent, name)
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { shell(t, `find "$1" -depth -type d -delete`, dir) })
		dirs = append(dirs, dir)
	}
	return dirs
}

// bootScript takes the name of a host, its root and its cgroups.
const bootScript = `name=$1 root=$2
shift 2
for cgroup; do
	mkdir $cgroup/$$
	echo $$ >$cgroup/$$/cgroup.procs
done
ip -n $name link set eth0 up
exec systemd-nspawn --quiet --boot --directory "$root" --machine $name --register=no --keep-unit \
	--console=passive --link-journal=no --resolv-conf=off --timezone=off \
	--network-namespace-path=/run/netns/$name`

// boot turns the host on, and waits until systemd has started its units.
func (h *host) boot(t *testing.T) {
	t.Helper()
	cmd := exec.Command("sh", append([]string{"-ec", bootScript, "sh", h.name, h.root}, h.cgroups...)...)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	off := make(chan struct{})
	go func() {
		cmd.Wait()
		close(off)
	}()
	h.nspawn = cmd
	h.off = off
	h.await(t, "systemctl is-active multi-user.target")
}

// shutDown stops the hosts in an orderly way, all at once, and waits until they are off.
func shutDown(t *testing.T, hosts ...*host) {
	t.Helper()
	for _, h := range hosts {
		h.try("systemctl poweroff") // the shutdown may kill the command
	}
	for _, h := range hosts {
		select {
		case <-h.off:
		case <-time.After(hangTimeout):
			t.Fatalf("%s still runs %v after systemctl poweroff", h.name, hangTimeout)
		}
		// A machine that is off does not even refuse connections.
		shell(t, "ip -n $1 link set eth0 down", h.name)
	}
}

// remove kills the host. After a failure, it shows the end of its logs.
func (h *host) remove(t *testing.T) {
	if pid, err := h.initPID(); err == nil {
		shell(t, "kill -9 $1", pid)
		<-h.off
	}
	if t.Failed() {
		t.Logf("logs of %s:\n%s", h.name, shell(t, `cd "$1/var/log"
			journalctl -D journal -o short-precise -n 120 -u 'doozer*' -u redis-server || true
			tail -n 60 redis/*.log nginx/error.log || true`, h.root))
	}
	shell(t, `umount "$1"`, h.root)
}

// initPID returns the process ID of the host's systemd.
func (h *host) initPID() (string, error) {
	if h.nspawn == nil {
		return "", fmt.Errorf("%s was never booted", h.name)
	}
	out, err := exec.Command("pgrep", "-P", fmt.Sprint(h.nspawn.Process.Pid), "-x", "systemd").Output()
	if err != nil {
		return "", fmt.Errorf("%s is off: pgrep: %w", h.name, err)
	}
	return strings.TrimSpace(string(out)), nil
}

// terminal precedes each command. It keeps the user's directory and exported variables
// from one command to the next.
const terminal = `cd
test ! -e ~/.terminal || . ~/.terminal
trap '{ export -p; echo "cd $PWD"; } >~/.terminal' EXIT
`

// tryAs runs a command in the shell of a user, and returns its output.
func (h *host) tryAs(user, command string) (string, error) {
	pid, err := h.initPID()
	if err != nil {
		return "", err
	}
	// With a pipe, Run would wait for commands in the background.
	file, err := os.CreateTemp("/run", "output")
	if err != nil {
		return "", err
	}
	defer os.Remove(file.Name())
	defer file.Close()

	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "--target", pid, "--all", "--root", "--wd",
		"setpriv", "--reuid", user, "--regid", user, "--init-groups", "--reset-env",
		"bash", "-o", "pipefail", "-ec", terminal+command)
	cmd.Stdout = file
	cmd.Stderr = file
	failure := cmd.Run()
	out, err := os.ReadFile(file.Name())
	if failure != nil {
		err = fmt.Errorf("%s@%s: %s: %w\n%s", user, h.name, command, failure, out)
	}
	return string(out), err
}

// try runs a command as root.
func (h *host) try(command string) (string, error) { return h.tryAs("root", command) }

// run runs a command as root. It must succeed.
func (h *host) run(t *testing.T, command string) string {
	t.Helper()
	out, err := h.try(command)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// await repeats a command as root until it succeeds and prints all the given texts.
func (h *host) await(t *testing.T, command string, texts ...string) {
	t.Helper()
	retry(t, command, func() error {
		out, err := h.try(command)
		if err != nil {
			return err
		}
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return fmt.Errorf("on %s, it does not print %q:\n%s", h.name, text, out)
			}
		}
		return nil
	})
}

// retry is poll.Retry with longer pauses, because each call of f starts processes.
func retry(t *testing.T, what string, f func() error) {
	t.Helper()
	poll.Retry(t, what, func() error {
		err := f()
		if err != nil {
			time.Sleep(300 * time.Millisecond)
		}
		return err
	})
}

// serve copies a program to the host, and runs it as the named service, also after a reboot.
func (h *host) serve(t *testing.T, name, program, args string) {
	t.Helper()
	path := "/usr/local/bin/" + name
	shell(t, `cp "$1" "$2"`, program, h.root+path)
	h.write(t, "/etc/systemd/system/"+name+".service",
		"[Service]\nExecStart="+path+" "+args+"\n[Install]\nWantedBy=multi-user.target\n")
	h.run(t, "systemctl enable --now "+name)
}

func (h *host) write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(h.root+name, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
