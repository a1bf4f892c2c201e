// Package proxy (internal to doozer) provides a faulty network link: a TCP proxy that can stop
// traffic in one or both directions, delay it, limit its rate, reset connections or lose
// replies.
//
// A [Link] listens on a loopback port and forwards every connection to one target.
// Cutting a link acts on TCP like cutting a cable: no bytes arrive, neither end is
// notified, and the missing bytes arrive after the link is healed. A reset discards
// the bytes in transit, and both ends notice it at once. While the target is down,
// a link refuses connections, as the target would ([Link.SetTargetDown]).
package proxy
