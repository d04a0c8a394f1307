// Command image compares the download of an image's layer with that of its file, on a secure cluster (bench/README.md
// "A layer and its file"). It imports tools/procs. Read main.go.
package main
