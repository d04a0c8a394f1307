// Package versions has the catalog's rules for versioning and object lock: the rules of directories, changes of single
// versions, and listings of versions and moments. Read first: change.go, list.go.
//
// A row keeps its version id for life, while its version number grows if its tier changes or it becomes current again.
// Version id 0 selects the current file. A delete marker stands for the deletion of a path. The null version is the one
// that was stored while versioning was off or suspended.
//
// A stamp orders the changes of a tenant. It consists of the master's time and an era, which grows when that clock
// steps back. A moment is the state of the files at one stamp. A span is a period in which one master's clock ran
// without a step. A gap records the stamps at which a removed version was current: no moment in it can be listed.
//
// An activation makes a release the current content of its directory. A guard is a check that every new file must pass,
// or a versioning rule of an admin that others cannot weaken.
package versions
