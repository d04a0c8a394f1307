// Package auth holds the commands that control access: tokens, S3 keys, certificates, keyrings and the audit log.
//
// Credentials are kept in two places. Most are stored in the cluster, and the commands 'tiercel access …' manage them
// through its API. A node can also have a local token file, for the first admin and for emergencies. The commands
// 'tiercel security token-file …' edit that file, and call no server (token.go, and key.go for its S3 keys).
//
// A principal holds rights, and a credential, which is a token or an S3 key, authenticates as one. Both are bound to a
// tenant or to the cluster. A personal credential is one that a person creates for themselves, without an admin. An
// issuer is a trusted OpenID Connect provider.
//
// A command prints its result to standard output, as JSON with --output json. Call.Notef prints notes for a person to
// standard error, so that a script can capture the result alone.
package auth
