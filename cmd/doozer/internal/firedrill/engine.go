package firedrill

import (
	"context"

	"github.com/doozer-store/doozer/drill"
)

// engine runs the drills of package drill.
type engine struct{}

func (engine) List() []drill.Drill { return drill.Drills() }

func (engine) Run(ctx context.Context, o drill.Options) (*drill.Report, error) {
	return drill.Conduct(ctx, o)
}
