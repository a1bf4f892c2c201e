package platforms

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// devToolsResult has the fields that awaitPage needs from any call of the DevTools protocol.
type devToolsResult struct {
	TargetID, SessionID string
	Result              struct{ Value string }
}

// awaitPage opens url in a browser, and waits until the page shows text. It must run in the
// sandbox, which removes the browser's files.
func awaitPage(t *testing.T, url, text string) {
	t.Helper()
	theirIn, out, err := os.Pipe()
	check(t, err)
	in, theirOut, err := os.Pipe()
	check(t, err)
	defer in.Close()
	check(t, in.SetReadDeadline(time.Now().Add(hangTimeout)))
	cmd := exec.Command(need.Browser(t), "--headless", "--disable-gpu", "--disable-quic", "--no-first-run",
		"--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--no-sandbox", // required for root
		"--remote-debugging-pipe", "--user-data-dir="+sh(t, "mktemp -d"), "about:blank")
	cmd.ExtraFiles = []*os.File{theirIn, theirOut}
	check(t, cmd.Start())
	theirIn.Close()
	theirOut.Close()
	defer cmd.Wait()
	defer out.Close() // ends the browser

	messages := bufio.NewReader(in)
	call := func(session, method, params string) devToolsResult {
		_, err := fmt.Fprintf(out, `{"id":1,"sessionId":%q,"method":%q,"params":{%s}}`+"\x00", session, method, params)
		check(t, err)
		var response struct {
			ID     int // 0 for an event
			Result devToolsResult
		}
		for response.ID == 0 {
			message, err := messages.ReadBytes(0)
			check(t, err)
			check(t, json.Unmarshal(message[:len(message)-1], &response))
		}
		return response.Result
	}
	target := call("", "Target.createTarget", fmt.Sprintf(`"url":%q`, url)).TargetID
	session := call("", "Target.attachToTarget", fmt.Sprintf(`"targetId":%q,"flatten":true`, target)).SessionID
	poll.Retry(t, url+" shows "+text, func() error {
		shown := call(session, "Runtime.evaluate", `"expression":"document.body.innerText"`).Result.Value
		if !strings.Contains(shown, text) {
			return fmt.Errorf("it shows %q", shown)
		}
		return nil
	})
}
