// Package nodefiles (internal to doozer) names the files of a data directory that several
// packages need, but that are not part of the API of server/datadir.
package nodefiles

// Join is the only file that a node writes while it waits to join; see datadir.JoinIncarnation.
const Join = "join.json"
