// Package keys implements the keys that authenticate both ends of a connection. It
// has their files, and makes TLS credentials from them.
//
// # Files
//
// A key file is text. It starts with lines that consist of a word and a value,
// followed by PEM blocks. Programs that expect PEM can read it directly.
//
//	name    a                                   settings of a node, only in its file
//	cluster a=h1:8056,b=h2:8056,c=h3:8056       the first members
//	join    h1:8046,h2:8046,h3:8046             instead of cluster, if the node joins later
//	listen  h1:8046
//	nodes   h1:8046,h2:8046,h3:8046             where clients find the cluster
//	web     h1:8000,h2:8000,h3:8000             the same for HTTP, only in a client's file
//	admin   admin sha256:Yp...                  public key of a client that has all rights
//	CERTIFICATE, PRIVATE KEY                    of the owner of the file
//	CERTIFICATE                                 of the signing key, cluster.key
//
// In a node's file, web is the address on which the node itself listens. The released
// programs accept a list in a client's file, but reject lines with other words.
//
// A client's file has only the lines nodes and web, and a self-signed certificate: nodes
// identify the client by its public key, not by an issuer. Either kind of file can
// be replaced by a directory with tls.crt, tls.key and ca.crt, issued by the user's
// own PKI.
//
// # Identity
//
// The certificate of a node contains the node's name in a URI, and is signed by
// cluster.key. It is valid at any address, and never expires. With the user's own
// PKI, the certificate must be valid for the node's host instead.
//
// # Handshakes
//
// A port accepts connections without a certificate, and connections without TLS.
// Client and CheckPeer check the caller later. If they reject it, its first call
// fails with a message that contains the remedy.
//
// TLS 1.3 is the only version. Session tickets are disabled, because a resumed
// session would skip the checks.
//
// After a change of the files, the next handshake reads them again.
package keys
