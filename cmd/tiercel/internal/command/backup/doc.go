// Package backup holds the commands that back up the catalog, and that check or recover the data
// directories of stopped nodes.
package backup
