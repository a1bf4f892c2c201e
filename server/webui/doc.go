// Package webui (internal to doozer) provides the web UI that a node serves on its web port.
// docs/web.md describes what it shows. The page consists of HTML, style sheets and ES modules.
// They are embedded from files/ without a build step, and load nothing from other sites.
//
// Handler serves these files, which contain no data. It joins the modules and the
// style sheets, so that a browser needs one request for each (bundle.go). The page
// reads all data from the HTTP API, by relative URLs. It uses the token that the user
// enters or a proxy adds, so it shows only what that token may read.
//
// # Modules
//
// main.js connects these parts:
//
//   - Data: api.js is the client. feed.js has the only watch. tree.js and journal.js keep
//     directories and transactions up to date with it, and views poll for files that it
//     doesn't cover. report.js polls for the state of programs, which the node has judged.
//     rows.js has the filter and the pages of its rows.
//   - State: place.js keeps the view, the path and the rev in the address.
//   - Views: overview.js, changes.js, change.js, pane.js, nodes.js, locks.js,
//     services.js, redis.js and rings.js. In the pane, entries.js lists a directory,
//     and rollout.js the programs that use it.
//   - Changes: grouping.js joins the parts of a change, and finds its undo, which claims.js
//     checks. cards.js draws it, with the lines from summary.js and their sections from sections.js.
//     filter.js and selection.js belong to the list. secrets.js decides which values are hidden.
//   - Verdicts: members.js judges nodes. attention.js draws the problems, and verdict.js
//     sums them up. The rules for programs are in client/inspect.
//   - Frame: side.js, time.js, navigation.js and account.js surround the views.
//     rights.js decides which buttons the user gets.
//   - Names: etcd.js decodes the keys and callers of the etcd port, paths.js shows
//     paths and keys, and nearkey.js finds the key that a path has missed.
//   - Writes: editor.js saves, restore.js gets the plan of an undo, preview.js shows it, and
//     confirm.js asks. undo.js has the questions, and busy.js names the files that
//     change meanwhile. gaps.js names the files that don't go back far enough.
//     directory.js deletes and exports a directory. Every write has a condition on the
//     files that it changes. drafts.js keeps unsaved text, unsaved.js leads back to it, and
//     merge.js merges it.
//   - Several values: table.js edits a directory, with a row.js for each file, and review.js
//     saves their drafts in one transaction. rewind.js asks for the time of a restore.
//
// A view builds its whole content for each update. The function patch of dom.js then
// changes only the nodes that differ, so readers keep their selection and focus.
//
// # Stored data
//
// Names and values are added to the document only as text (dom.js). The page's
// Content-Security-Policy forbids inline scripts and styles, other origins, and markup
// created from strings.
//
// # Tests
//
// The tests run nodes and control the page in headless Chromium, using the DevTools
// protocol over a pipe (chromium_test.go). Each part of a test can run alone:
//
//	DOOZER_TEST_TIER=2 go test ./server/webui -run TestTeamwork/slowSave
//
// If DOOZER_SCREENSHOTS names a directory, they write screenshots there: dark, light and in phone width.
// TestPicture then also makes docs/page.png.
// In the long tier, login_test.go puts nginx and oauth2-proxy in front of the nodes, and
// firefox_test.go and webkit_test.go edit in Firefox and in WebKit.
//
// # Types
//
// make js-lint checks the JSDoc types of all modules with TypeScript in strict mode. types/
// declares the data of the HTTP API and the values of client/inspect. It is not embedded.
// Where the checker can't prove a type, use the functions of narrow.js instead of a cast.
package webui
