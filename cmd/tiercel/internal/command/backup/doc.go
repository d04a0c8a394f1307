// Package backup holds the commands that make and restore backups, and that check or recover the data
// directories of stopped nodes.
package backup
