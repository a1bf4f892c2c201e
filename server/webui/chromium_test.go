package webui_test

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// patience limits the wait for a state of the page. Only a failing test waits that
// long.
const patience = 60 * time.Second

// browser is a headless Chromium with one tab. It is controlled by the DevTools
// protocol over a pipe. Messages are JSON, and each ends with a zero byte.
type browser struct {
	t       *testing.T
	out     io.Writer
	tab     string // the id of the tab that attach has opened last
	session string
	clicks  int // calls of click

	mu        sync.Mutex // guards the fields below
	last      int
	responses map[int]chan response
	exited    bool
	problems  []string // uncaught errors in the page, and violations of its policy
}

type response struct {
	ID     int             `json:"id"`
	Method string          `json:"method"`
	Params json.RawMessage `json:"params"`
	Result json.RawMessage `json:"result"`
	Error  *struct {
		Message string `json:"message"`
	} `json:"error"`
}

// openBrowser starts Chromium, and stops it at the end of the test. The test fails
// if there were errors in the page.
func openBrowser(t *testing.T, flags ...string) *browser {
	t.Helper()
	program := need.Browser(t)
	args := []string{"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--hide-scrollbars",
		"--remote-debugging-pipe", "--user-data-dir=" + t.TempDir(),
		// Even without a window, Chromium would start a process that draws the menu of its address bar.
		"--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup"}
	args = append(args, flags...)
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // required by Chromium when it runs as root
	}
	theirIn, ourOut := pipe(t)
	ourIn, theirOut := pipe(t)
	cmd := exec.Command(program, append(args, "about:blank")...)
	cmd.ExtraFiles = []*os.File{theirIn, theirOut} // file descriptors 3 and 4
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	theirIn.Close()
	theirOut.Close()
	b := &browser{t: t, out: ourOut, responses: map[int]chan response{}}
	read := make(chan struct{})
	go func() { defer close(read); b.read(ourIn) }()
	t.Cleanup(func() {
		b.command("Browser.close", nil, nil)
		ourOut.Close()
		<-read
		cmd.Wait()
		if t.Failed() {
			t.Logf("Chromium: %.4000s", stderr.String())
		}
		b.reportProblems()
	})
	b.attach()
	return b
}

// reportProblems fails the test for each error in the page since the last call.
func (b *browser) reportProblems() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range b.problems {
		b.t.Errorf("the page: %s", s)
	}
	b.problems = nil
}

func pipe(t *testing.T) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	return r, w
}

// attach continues in a new tab.
func (b *browser) attach() {
	b.t.Helper()
	b.session = ""
	var target struct{ TargetID string }
	b.must("Target.createTarget", object{"url": "about:blank"}, &target)
	b.tab = target.TargetID
	b.control(b.tab)
}

// control sends further commands to the tab with the given id.
func (b *browser) control(id string) {
	b.t.Helper()
	b.session = ""
	var attached struct{ SessionID string }
	b.must("Target.attachToTarget", object{"targetId": id, "flatten": true}, &attached)
	b.session = attached.SessionID
	b.must("Page.enable", nil, nil)
	b.must("Runtime.enable", nil, nil)
	b.must("Log.enable", nil, nil)
	b.resize(1280, 800)
}

type object map[string]any

// read delivers responses to their commands until the browser exits.
func (b *browser) read(from io.Reader) {
	for r := bufio.NewReader(from); ; {
		message, err := r.ReadBytes(0)
		b.mu.Lock()
		if err != nil {
			b.exited = true
			for _, c := range b.responses {
				close(c)
			}
			b.mu.Unlock()
			return
		}
		var a response
		if err := json.Unmarshal(message[:len(message)-1], &a); err != nil {
			b.problems = append(b.problems, "invalid message from the browser: "+err.Error())
		}
		if c := b.responses[a.ID]; c != nil {
			delete(b.responses, a.ID)
			c <- a
		}
		b.recordErrors(a)
		b.mu.Unlock()
	}
}

// recordErrors records errors in the page. Rejected requests don't count.
func (b *browser) recordErrors(a response) {
	switch a.Method {
	case "Runtime.exceptionThrown":
		b.problems = append(b.problems, string(a.Params))
	case "Log.entryAdded":
		var e struct {
			Entry struct{ Source, Level, Text string }
		}
		if json.Unmarshal(a.Params, &e) == nil && e.Entry.Level == "error" && e.Entry.Source != "network" {
			b.problems = append(b.problems, e.Entry.Text)
		}
	}
}

func (b *browser) command(method string, params object, result any) error {
	c := make(chan response, 1)
	b.mu.Lock()
	if b.exited {
		b.mu.Unlock()
		return fmt.Errorf("%s: Chromium has exited", method)
	}
	b.last++
	id := b.last
	b.responses[id] = c
	b.mu.Unlock()
	call := object{"id": id, "method": method}
	if params != nil {
		call["params"] = params
	}
	if b.session != "" {
		call["sessionId"] = b.session
	}
	message, err := json.Marshal(call)
	if err != nil {
		return err
	}
	if _, err := b.out.Write(append(message, 0)); err != nil {
		return err
	}
	select {
	case a, ok := <-c:
		switch {
		case !ok:
			return fmt.Errorf("%s: Chromium has exited", method)
		case a.Error != nil:
			return fmt.Errorf("%s: %s", method, a.Error.Message)
		case result != nil:
			return json.Unmarshal(a.Result, result)
		}
		return nil
	case <-time.After(2 * patience):
		return fmt.Errorf("%s: no response", method)
	}
}

func (b *browser) must(method string, params object, result any) {
	b.t.Helper()
	if err := b.command(method, params, result); err != nil {
		b.t.Fatal(err)
	}
}

// run runs f as a subtest. It then replaces the tab, so that no dialog, draft or token reaches
// the next one.
func (b *browser) run(name string, f func()) {
	outer := b.t
	defer func() { b.t = outer }()
	outer.Run(name, func(t *testing.T) {
		b.t = t
		defer func() {
			used := b.tab
			b.attach()
			b.must("Target.closeTarget", object{"targetId": used}, nil)
			b.reportProblems()
		}()
		f()
	})
}

func (b *browser) open(url string) {
	b.t.Helper()
	b.must("Page.navigate", object{"url": url}, nil)
}

// eval evaluates a JavaScript expression. If the result is a promise, eval waits
// for its value.
func (b *browser) eval(expression string, result any) error {
	var r struct {
		Result           struct{ Value json.RawMessage }
		ExceptionDetails *struct {
			Exception struct{ Description string }
		}
	}
	err := b.command("Runtime.evaluate", object{"expression": expression, "awaitPromise": true, "returnByValue": true, "userGesture": true}, &r)
	switch {
	case err != nil:
		return err
	case r.ExceptionDetails != nil:
		return fmt.Errorf("%s: %s", expression, r.ExceptionDetails.Exception.Description)
	case result == nil:
		return nil
	}
	return json.Unmarshal(r.Result.Value, result)
}

func (b *browser) do(script string) {
	b.t.Helper()
	if err := b.eval(script, nil); err != nil {
		b.t.Fatal(err)
	}
}

// until waits until the expression is true. It may throw, and the page may reload in the meantime.
func (b *browser) until(expression string) {
	b.t.Helper()
	poll.Retry(b.t, expression, func() error {
		var ok bool
		err := b.eval(fmt.Sprintf("new Promise(requestAnimationFrame).then(() => Boolean(%s))", expression), &ok)
		if ok {
			return nil
		}
		var text string
		b.eval("location.href + '\\n' + document.body.innerText", &text)
		return fmt.Errorf("%v\nthe page at %s", err, text)
	})
}

// shows waits until each of the texts is visible in an element that matches
// selector.
func (b *browser) shows(selector string, texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		b.until(fmt.Sprintf("[...document.querySelectorAll(%s)].some(e => e.checkVisibility() && e.textContent.includes(%s))", quote(selector), quote(text)))
	}
}

// lacks waits until no element that matches selector contains the text.
func (b *browser) lacks(selector, text string) {
	b.t.Helper()
	b.until(fmt.Sprintf("![...document.querySelectorAll(%s)].some(e => e.textContent.includes(%s))", quote(selector), quote(text)))
}

// click clicks the first visible element that contains the text. It waits until the
// element is enabled and no other element covers it.
func (b *browser) click(selector, text string) {
	b.t.Helper()
	b.clicks++
	// If the click reloads the page, its reply can be lost. The next attempt then finds
	// the stored id, and does not click again.
	b.until(fmt.Sprintf(`(() => {
		const id = %s
		if (sessionStorage.getItem('test.click') === id) return true
		const e = [...document.querySelectorAll(%s)].find(e => e.checkVisibility() && e.textContent.includes(%s))
		if (!e || e.disabled) return false
		e.scrollIntoView({ block: 'nearest' })
		const box = e.getClientRects()[0]
		if (!e.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2))) return false
		sessionStorage.setItem('test.click', id)
		e.click()
		return true
	})()`, quote(rand.Text()), quote(selector), quote(text)))
}

// resize sets the size of the window.
func (b *browser) resize(width, height int) {
	b.t.Helper()
	b.must("Emulation.setDeviceMetricsOverride", object{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false}, nil)
}

// prefer sets a media feature, such as prefers-color-scheme.
func (b *browser) prefer(feature, value string) {
	b.t.Helper()
	b.must("Emulation.setEmulatedMedia", object{"features": []object{{"name": feature, "value": value}}}, nil)
}

// typeText inserts text at the focus, like a keyboard. press presses a single key.
func (b *browser) typeText(text string) {
	b.t.Helper()
	b.must("Input.insertText", object{"text": text}, nil)
}

func (b *browser) press(key string) {
	b.t.Helper()
	p := object{"type": "keyDown", "key": key, "code": key}
	switch {
	case len(key) == 1:
		p["text"] = key
	case key == "Enter":
		p["text"], p["windowsVirtualKeyCode"] = "\r", 13
	}
	b.must("Input.dispatchKeyEvent", p, nil)
	b.must("Input.dispatchKeyEvent", object{"type": "keyUp", "key": key, "code": key}, nil)
}

// screenshots writes screenshots in dark and light colors, each also in phone width, to
// the directory DOOZER_SCREENSHOTS, if that is set.
func (b *browser) screenshots(name string) {
	b.t.Helper()
	dir := os.Getenv("DOOZER_SCREENSHOTS")
	if dir == "" {
		return
	}
	for _, look := range []struct {
		name, colors string
		width        int
	}{{"dark", "dark", 1280}, {"phone-dark", "dark", 390}, {"phone", "light", 390}, {"light", "light", 1280}} {
		b.prefer("prefers-color-scheme", look.colors)
		b.resize(look.width, 800)
		b.until("!document.querySelector('#main').textContent.includes('…')")
		b.until("true") // one more frame
		var shot struct{ Data []byte }
		b.must("Page.captureScreenshot", object{"format": "png"}, &shot)
		if err := os.WriteFile(filepath.Join(dir, name+"-"+look.name+".png"), shot.Data, 0o644); err != nil {
			b.t.Fatal(err)
		}
	}
}

func quote(text string) string {
	s, err := json.Marshal(text)
	if err != nil {
		panic(err)
	}
	return string(s)
}
