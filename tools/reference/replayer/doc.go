// Command replayer serves package replay on its standard input and output, as gob streams of requests and responses.
// tools/reference builds it in the source tree of the previous release.
package main
