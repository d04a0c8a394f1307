// Package backups answers the calls of a program that makes or restores a backup with content. That program does the
// work (cmd/tiercel/internal/repository), so no node knows the target or its credentials.
package backups
