// Package auth holds the commands that control access: tokens, S3 keys, certificates and the audit log.
package auth
