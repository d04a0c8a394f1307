// Package auth holds the commands that control access: tokens, S3 keys, certificates, keyrings and the audit log.
//
// Credentials are kept in two places. Most are stored in the cluster, and the commands 'tiercel access …' manage them
// through its API. A node can also have a local token file, for the first admin and for emergencies. The commands
// 'tiercel security token-file …' edit that file, and call no server (token.go, and key.go for its S3 keys).
//
// A command prints its result to standard output, as JSON with --output json. Call.Notef prints notes for a person to
// standard error, so that a script can capture the result alone.
package auth
