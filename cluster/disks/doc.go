// Package disks decides what a node does with a directory that it was given as a disk: attach, format, adopt or refuse
// it (docs/design.md "Disks of a node"). actors/worker examines the directories and carries out the results.
//
// Read first: decide.go. Imports cluster/model and messages.
package disks
