// Package backlog decides which large upload of a node may read its next part from its client (docs/decisions/0054).
//
// The backlog of a tenant is the content that is being read or stored. A window limits it to what was stored in the
// last second, plus a constant. Other uploads are not read, so TCP stops their clients. The package holds no content,
// and does not limit memory.
//
// An upload is fresh until it is granted its first part, and started afterwards. A granted part counts against the
// window for one read lease, which is renewed only while its client keeps up. So a slow client keeps sending, but does
// not hold up the others.
//
// Read first: queue.go (the rules), backlog.go.
package backlog
