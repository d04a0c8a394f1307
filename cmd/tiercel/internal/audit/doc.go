// Package audit keeps the audit log of a node, one JSON object a line (httpapi.Action), in
// audit/ of the data directory:
//
//	audit.log    management actions, refused ones too, what the node read again, and what
//	             takeover, recover and restore did to the directory
//	refused.log  other requests that were refused for who sent them, files included
//
// A full file is rotated to audit.log.1, and so on up to Keep or KeepRefused. A file that is moved or removed is
// created again for the next line.
//
// It owns the files and their size. An action is appended and made durable before it is answered. A failed write
// neither undoes the action nor blocks later ones, because operators must be able to act on a full disk. Instead the
// line goes whole to the node's own log as an error, and /cluster/status warns until a line can be written again.
//
// Similar refusals are summed into one line a minute, so that a flood does not push older lines out. They are written
// in the background, so a killed process loses the counts that it has not written yet.
//
// Read first: log.go, refusals.go (what is summed up), series.go (files).
package audit
