package flags_test

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/flags"
)

// The time limit and the recipients of a report change while the program runs. On
// the command line, the change is
//
//	doozer flag set report-to '["ann@example.com","bob@example.com"]' --wait report
func Example() {
	ctx := context.Background()
	c := fakestore.New().Client() // replaces client.Open(ctx, "/etc/web.key")
	f, err := flags.Open(ctx, c, "report", flags.Config{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer f.Close()
	limit := f.Duration("report-limit", time.Minute)
	to := flags.JSON(f, "report-to", []string{"ann@example.com"})
	report := func() {
		// Call Get once per report. The next call may return another value.
		limit, to := limit.Get(), to.Get()
		fmt.Println("limit", limit, "to", to)
	}
	report()

	path, err := flags.Path("report-to")
	if err != nil {
		fmt.Println(err)
		return
	}
	rev, err := c.Set(ctx, path, []byte(`["ann@example.com","bob@example.com"]`))
	if err != nil {
		fmt.Println(err)
		return
	}
	programs, err := flags.Await(ctx, c, "report", "report-to", rev, nil)
	fmt.Println("changed in", programs, "program:", err)
	report()
	// Output:
	// limit 1m0s to [ann@example.com]
	// changed in 1 program: <nil>
	// limit 1m0s to [ann@example.com bob@example.com]
}

// A flag can have any type that a function parses from text.
func ExampleDefine() {
	ctx := context.Background()
	c := fakestore.New().Client()
	if _, err := c.Set(ctx, "/flag/office", []byte("192.0.2.0/24\n")); err != nil {
		fmt.Println(err)
		return
	}
	f, err := flags.Open(ctx, c, "web", flags.Config{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer f.Close()
	office := flags.Define(f, "office", netip.Prefix{}, netip.ParsePrefix)
	fmt.Println(office.Get().Contains(netip.MustParseAddr("192.0.2.7")))
	// Output: true
}
