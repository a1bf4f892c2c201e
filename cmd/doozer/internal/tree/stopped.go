package tree

import (
	"context"
	"errors"
	"fmt"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// Stopped returns the error of an operation that err has stopped after d. If files were
// changed, it adds their number before the words in done, and the advice in finish. The
// exit status then never reports a failed condition or a missing file, because these
// promise that nothing was changed.
func (d Done) Stopped(err error, done, finish string) error {
	if _, ok := errors.AsType[*Problem](err); ok {
		return cli.Exit(cli.StatusError, err)
	}
	unknown := errors.Is(err, client.ErrUnknownOutcome)
	if d.Files == 0 && !unknown {
		return err
	}
	reason := cli.Reason(err)
	if mismatch, ok := errors.AsType[*client.RevMismatchError](err); ok {
		reason = mismatch.Path + " was changed by another client"
	} else if errors.Is(err, context.Canceled) {
		reason = "interrupted"
	}
	switch {
	case d.Files == 0:
		reason += fmt.Sprintf("; perhaps up to %d %s", maxChanges, done)
	case unknown:
		reason += fmt.Sprintf("; %d %s, up to rev %d, and perhaps up to %d more", d.Files, done, d.Rev, maxChanges)
	default:
		reason += fmt.Sprintf("; %d %s, up to rev %d", d.Files, done, d.Rev)
	}
	return cli.Exit(cli.StatusError, fmt.Errorf("%s; %s for the rest", reason, finish))
}
