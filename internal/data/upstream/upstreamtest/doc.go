// Package upstreamtest has a hub for tests. It imitates the public one: Git and LFS hashes, paged listings, relative
// redirects for small files, and redirects to another host for LFS files.
package upstreamtest
