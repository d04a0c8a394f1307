// Package transfer copies between the local file system and Tiercel, and repeats calls over all files below a path. It
// owns how local names and paths map to each other, the walk, the pool of workers, and the tally of results. A failed
// file does not stop the others; an unreachable server does.
//
// SRC and DST follow the same rules in both directions:
//
//   - DST that ends in "/" is a directory: SRC arrives in it under its own name.
//   - DST without it is the new name of SRC (there is only one then). A single file goes
//     into DST if that is a directory already. The contents of a directory always go
//     directly into DST, so that the same command, given again, completes what failed.
//   - SRC that ends in "/" has no own name: its contents go directly into DST,
//     however DST is written. The same holds for "." and "..".
//
// It refuses to make a path both a file and a directory (clash.go), and to write
// outside of the target directory whatever the server says: paths are checked and
// files are opened below an os.Root.
//
// A part is the temporary file of a download. A group is a number of small files that are uploaded in one request. A
// release is an immutable state of a directory; its files are uploaded to a staging area on the server, and then
// published together.
//
// Read first: names.go, tally.go, put.go, group.go, get.go, target.go. put_release.go and get_release.go
// transfer a directory as a whole: one failed file leaves the target unchanged.
package transfer
