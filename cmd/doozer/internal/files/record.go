package files

import (
	"bufio"
	"fmt"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// Names for the kind of a change, in text output, JSON and DOOZER_KIND.
const (
	kindSet = "set"
	kindDel = "del"
)

func kindOf(ev client.Event) string {
	if ev.Del {
		return kindDel
	}
	return kindSet
}

// eventJSON is a change with its value.
type eventJSON struct {
	Path    string `json:"path"`
	Rev     int64  `json:"rev"`
	Kind    string `json:"kind"`
	Time    string `json:"time"`
	Author  string `json:"author"`
	Message string `json:"message"`
	cli.ValueJSON
}

// printEvent writes one change. As text it is PATH REV set|del LEN LF VALUE LF. LEN
// makes it possible to parse any value, and the last three words of the first line
// are never part of the path. As JSON it is one object on one line.
func printEvent(out *bufio.Writer, format cli.FormatFlag, ev client.Event) error {
	if format == cli.FormatJSON {
		j := eventJSON{
			Path: ev.Path, Rev: ev.Rev, Kind: kindOf(ev), Time: cli.StampJSON(ev.Time),
			Author: ev.Author, Message: ev.Message,
		}
		if !ev.Del {
			j.ValueJSON = cli.NewValueJSON(ev.Value)
		}
		return cli.PrintJSON(out, j)
	}
	fmt.Fprintf(out, "%s %d %s %d\n", ev.Path, ev.Rev, kindOf(ev), len(ev.Value))
	out.Write(ev.Value)
	return out.WriteByte('\n')
}
