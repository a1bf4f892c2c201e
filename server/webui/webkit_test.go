package webui_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/output"
)

// TestWebKit runs the page in the engine of Safari.
func TestWebKit(t *testing.T) { editIn(t, "webkit", openWebKit) }

// openWebKit starts the browser of WebKitGTK on a virtual screen, and stops it at the end of the test.
func openWebKit(t *testing.T) *driver {
	need.Program(t, "WebKitWebDriver")
	need.Program(t, "xvfb-run")
	addr := loopback.Addr(t)
	host, port, _ := net.SplitHostPort(addr)
	cmd := exec.CommandContext(t.Context(), "xvfb-run", "--auto-servernum", "WebKitWebDriver", "--host="+host, "--port="+port)
	home := t.TempDir()
	cmd.Env = append(os.Environ(), "HOME="+home, "TMPDIR="+home)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = patience
	var log output.Buffer
	cmd.Stdout = &log
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Wait()
		if t.Failed() {
			t.Logf("WebKit: %.4000s", log.String())
		}
	})
	loopback.Await(t, addr)

	url := "http://" + addr + "/session"
	var session struct{ SessionID string }
	capabilities := object{"capabilities": object{"alwaysMatch": object{"acceptInsecureCerts": true}}}
	if err := callWebDriver("POST", url, capabilities, &session); err != nil {
		t.Fatal(err)
	}
	return &driver{t, func(name string, params object, result any) error {
		element := fmt.Sprint("/element/", params["id"])
		route := map[string][2]string{
			"WebDriver:Navigate":        {"POST", "/url"},
			"WebDriver:ExecuteScript":   {"POST", "/execute/sync"},
			"WebDriver:ElementClick":    {"POST", element + "/click"},
			"WebDriver:ElementSendKeys": {"POST", element + "/value"},
			"WebDriver:TakeScreenshot":  {"GET", "/screenshot"},
		}[name]
		return callWebDriver(route[0], url+"/"+session.SessionID+route[1], params, result)
	}}
}

// callWebDriver sends a request of the WebDriver protocol, and stores the value of its response in result.
func callWebDriver(method, url string, params object, result any) error {
	body, err := json.Marshal(params)
	if err != nil {
		return err
	}
	req, err := http.NewRequest(method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	res, err := (&http.Client{Timeout: 2 * patience}).Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %s: %v", url, res.Status, text, err)
	}
	return json.Unmarshal(text, &struct{ Value any }{result})
}
