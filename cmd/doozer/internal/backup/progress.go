package backup

import (
	"fmt"
	"strings"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// progress is a progress bar on stderr. It is shown only on a terminal.
type progress struct {
	env         *cli.Env
	quiet       bool
	total, done int64
	last        time.Time
}

const (
	barWidth = 30
	barEvery = 100 * time.Millisecond
)

func (p *progress) add(n int) {
	p.done += int64(n)
	if p.quiet || p.total == 0 || time.Since(p.last) < barEvery {
		return
	}
	p.last = time.Now()
	fmt.Fprintf(p.env.Stderr, "\r%s", bar(p.done, p.total))
}

// end clears the bar.
func (p *progress) end() {
	if !p.last.IsZero() {
		fmt.Fprint(p.env.Stderr, "\r\x1b[K")
	}
}

func bar(done, total int64) string {
	done = min(done, total)
	full := int(done * barWidth / total)
	return fmt.Sprintf("[%s%s] %3d %%  %s of %s ", strings.Repeat("#", full), strings.Repeat(" ", barWidth-full), done*100/total, cli.Size(done), cli.Size(total))
}
