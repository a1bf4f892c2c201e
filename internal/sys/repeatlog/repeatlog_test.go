package repeatlog

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Log
		lines := make(chan string, 2*maxKeys)
		add := func(detail any, text string) {
			l.Add("denied", detail, func(times int) { lines <- fmt.Sprint(text, " ", times) })
		}
		expect := func(want ...string) {
			t.Helper()
			var got []string
			for len(lines) > 0 {
				got = append(got, <-lines)
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		for i := range 100 {
			add("web", fmt.Sprint("web:", i))
		}
		add("api", "api")
		expect("web:0 1", "api 1")
		synctest.Sleep(Interval + time.Second)
		expect("web:99 99")
		add("web", "web")
		add("api", "api")
		expect("api 1")
		synctest.Sleep(3 * Interval)
		expect("web 1")

		for i := range 2 * maxKeys {
			add(i, "many")
		}
		expect(slices.Repeat([]string{"many 1"}, maxKeys+1)...)
		l.Close()
		expect(fmt.Sprint("many ", maxKeys-1))
		add("web", "late")
		synctest.Sleep(3 * Interval)
		expect()
	})
}
