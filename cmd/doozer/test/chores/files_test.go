package chores

import (
	"fmt"
	"os"
	"time"

	"github.com/doozer-store/doozer/client"
)

// The routines of docs/config.md, docs/undo.md and docs/sizing.md.

// applySettings adds, changes and deletes a file in each round, while render follows.
func applySettings(s *site) func() {
	s.writeFile("template", `{{range find "/settings/*/file"}}{{get .Path}}{{end}}`)
	s.set("/settings/first/file", "first")
	s.writeFile("rendered/conf", "")
	s.service("render template rendered/conf")
	return func() {
		name := s.newName()
		s.writeFile("settings/commit", name)
		s.writeFile("settings/"+name+"/file", name)
		s.doozer("apply settings /settings --yes -m %s", name)
		s.remove("settings/" + name)
		s.await("the rendered file", func() bool {
			text, _ := os.ReadFile("rendered/conf")
			return string(text) == name
		})
	}
}

// undoUndo takes back the undo of the round before.
func undoUndo(s *site) func() {
	before, now := "old", "new"
	s.set("/shop/limit", before)
	rev := s.doozer("set /shop/limit %s", now)
	return func() {
		rev = s.doozer("undo %s", rev)
		before, now = now, before
		s.equal(s.get("/shop/limit"), now)
	}
}

func revertMistake(s *site) {
	rev := s.set("/shop/color", "red")
	s.set("/shop/color", "blue")
	s.set("/shop/"+s.newName()+"/file", "wrong")
	s.doozer("revert /shop --to %d", rev)
	s.equal(s.get("/shop/color"), "red")
}

func exportAndImport(s *site) {
	from, to := s.newName(), s.newName()
	s.set("/export/"+from+"/file", from)
	s.writeFile("dump", s.doozer("dump --plain /export/**")+"\n")
	s.doozer("mv /export/%s /export/%s", from, to)
	s.doozer("load dump")
	s.equal(s.get("/export/"+from+"/file"), s.get("/export/"+to+"/file"))
	s.doozer("del -r /export")
}

func deleteMany(s *site) {
	dir := "/import/" + s.newName()
	var txn client.Txn
	for i := range 20 * historyRevs {
		txn.Do = append(txn.Do, client.SetOp(fmt.Sprintf("%s/%d/%d", dir, i%100, i), []byte("value")))
	}
	_, err := s.app.Txn(s.t.Context(), txn)
	s.must(err)
	s.doozer("del -r %s", dir)
	for range historyRevs / 2 { // the daily work, which pushes the deletion out of the history
		s.set("/app/count", dir)
	}
	time.Sleep(30 * time.Second) // the history keeps it for two minutes
}

func limitDirectory(s *site) {
	dir := "/team/" + s.newName()
	s.writeFile("limits", dir+" 1MiB\n")
	s.doozer("set /ctl/cluster/limits --file limits")
	s.set(dir+"/file", "value")
	s.request(s.newest(), "", "GET /metrics", "")
	s.doozer("del -r %s", dir)
}
