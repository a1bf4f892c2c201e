package watch

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/wire"
)

// textStream keeps a line for each message of a Watches call: its kind and its paths, or its
// error.
type textStream struct {
	emptyStream
	lines     []string
	responses int
}

func (s *textStream) SendMsg(m any) error {
	var r doozerpb.WatchesResponse
	if err := proto.Unmarshal(m.(*wire.EncodedMessage).Parts.Materialize(), &r); err != nil {
		return err
	}
	s.responses++
	for _, told := range r.Told {
		line := told.Kind.String()
		if told.Error != nil {
			line = told.Error.Code.String()
		}
		for _, e := range told.Events {
			line += " " + e.Path
		}
		s.lines = append(s.lines, line)
	}
	return nil
}

// call is a Watches call that delivers when the test says so.
type call struct {
	*Stepper
	stream textStream
}

func newCall(t *testing.T, h *Hub, who access.Caller) *call {
	c := new(call)
	c.Stepper = h.NewStepper(&c.stream)
	c.set.who = who
	t.Cleanup(c.Close)
	return c
}

// want delivers all messages, and compares their lines.
func (c *call) want(t *testing.T, lines ...string) {
	t.Helper()
	c.stream = textStream{}
	for c.Waiting() {
		if e := c.Deliver(time.Time{}); e != nil {
			t.Fatal(e)
		}
	}
	if !slices.Equal(c.stream.lines, lines) {
		t.Errorf("got %q, want %q", c.stream.lines, lines)
	}
}
