// Package versions has the catalog's rules for versioning and object lock: the rules of directories, changes of single
// versions, and listings of versions and moments. Read first: change.go, list.go.
package versions
